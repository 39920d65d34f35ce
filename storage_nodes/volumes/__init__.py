"""What a volume can do, which file system it is, and which disks it lies on."""
