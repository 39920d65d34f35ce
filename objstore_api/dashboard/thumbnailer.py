"""A program that reads an untrusted image from stdin and writes its thumbnail to stdout.

It runs in a process of its own, so that a decoder that crashes or runs away takes nothing with it.
With `--embedded`, the input is only the start of a JPEG file, and its Exif thumbnail is used.
"""

from __future__ import annotations

import os
import resource
import sys
from io import BytesIO

from PIL import ExifTags, Image, ImageOps

SIDE_PIXELS = 96
MAX_PIXELS = 50_000_000
FORMATS = ("JPEG", "PNG", "GIF", "WEBP", "BMP")
_LIMITS = {resource.RLIMIT_AS: 512 << 20, resource.RLIMIT_CPU: 3, resource.RLIMIT_CORE: 0}


def thumbnail(data: bytes, *, embedded: bool) -> bytes:
    """A WebP image without the original's metadata."""
    image = _embedded(data) if embedded else Image.open(BytesIO(data), formats=FORMATS)
    image.draft(None, (SIDE_PIXELS * 2, SIDE_PIXELS * 2))
    if image.width * image.height > MAX_PIXELS:
        raise ValueError("The image has too many pixels.")
    image.thumbnail((SIDE_PIXELS, SIDE_PIXELS))
    ImageOps.exif_transpose(image, in_place=True)
    output = BytesIO()
    image.convert("RGBA").save(output, "WEBP")
    return output.getvalue()


def _embedded(start: bytes) -> Image.Image:
    block, exif = start.partition(b"Exif\0\0")[2], Image.Exif()
    exif.load(block)
    offset = exif.get_ifd(ExifTags.IFD.IFD1)[ExifTags.Base.JpegIFOffset]
    image = Image.open(BytesIO(block[offset:]), formats=["JPEG"])
    image.getexif()[ExifTags.Base.Orientation] = exif.get(ExifTags.Base.Orientation, 1)
    return image


def main() -> None:
    """Any failure ends the process with a nonzero status."""
    os.nice(5)
    for kind, limit in _LIMITS.items():
        ceiling = resource.getrlimit(kind)[1]
        if ceiling == resource.RLIM_INFINITY or limit < ceiling:
            resource.setrlimit(kind, (limit, limit))
    sys.stdout.buffer.write(thumbnail(sys.stdin.buffer.read(), embedded="--embedded" in sys.argv))


if __name__ == "__main__":
    main()
