"""The uploaded documents."""

from django.db import models


class Document(models.Model):
    file = models.FileField(max_length=1024, unique=True)
    size = models.BigIntegerField()

    def __str__(self) -> str:
        return str(self.file.name).rpartition("/")[2]
