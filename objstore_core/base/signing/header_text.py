"""Header values that are not ASCII. The server holds their bytes as Latin-1 text."""


def decoded(value: str) -> str:
    """The text that the client meant: UTF-8 if the bytes are that, and otherwise Latin-1."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


def with_spaces_folded(value: str) -> str:
    """The value as botocore and minio-go sign it: a run of any Unicode spaces is one space."""
    try:
        return " ".join(value.encode("latin-1").decode().split()).encode().decode("latin-1")
    except UnicodeError:
        return value
