"""What clients may still do while the database's disk is full."""

from tests.support.in_process.boto import read, refused


def test_only_what_adds_objects_is_refused(site, s3, bucket, monkeypatch):
    for key in ("kept", "deleted"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"content")
    upload = {"Bucket": bucket, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    monkeypatch.setattr(site.store.segments, "is_database_full", True)

    for write in (
        lambda: s3.put_object(Bucket=bucket, Key="new", Body=b"content"),
        lambda: s3.put_object(Bucket=bucket, Key="empty"),
        lambda: s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/kept"),
        lambda: s3.create_multipart_upload(Bucket=bucket, Key="more"),
        lambda: s3.upload_part(**upload, PartNumber=1, Body=b"content"),
    ):
        with refused("StorageFull", "metadata database"):
            write()
    s3.abort_multipart_upload(**upload)
    s3.delete_object(Bucket=bucket, Key="deleted")
    s3.put_object_tagging(Bucket=bucket, Key="kept", Tagging={"TagSet": []})

    assert [one["Key"] for one in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["kept"]
    assert read(s3, bucket, "kept") == b"content"
