"""Operations on many objects, in one request or as a job."""
