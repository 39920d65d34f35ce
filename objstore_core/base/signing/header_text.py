"""Header values that are not ASCII. The server holds their bytes as Latin-1 text."""

_CONDITIONS = ("if-", "x-amz-if-", "x-amz-copy-source-if-")


def decoded(value: str) -> str:
    """The text that the client meant: UTF-8 if the bytes are that, and otherwise Latin-1."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


def with_spaces_folded(name: str, value: str) -> str:
    """The value as botocore and minio-go sign it: a run of any Unicode spaces is one space.

    The request is served with the value as sent. It is therefore not folded where an added space
    would lift a signed restriction, such as `If-None-Match: *` or a content type.
    """
    try:
        text = value.encode("latin-1").decode()
    except UnicodeError:
        return value
    is_free_text = name.startswith("x-amz-meta-")
    if not is_free_text and (name.startswith(_CONDITIONS) or text != text.strip()):
        return value
    return " ".join(text.split()).encode().decode("latin-1")
