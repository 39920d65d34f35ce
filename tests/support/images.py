"""Small generated images."""

from io import BytesIO

from PIL import Image


def image(kind, size=(300, 200), mode="RGB", **options):
    output = BytesIO()
    Image.new(mode, size, "teal").save(output, kind, **options)
    return output.getvalue()
