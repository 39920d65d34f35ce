#!/bin/sh
# The image's entry point. It runs any command, and takes `server ...` as MinIO's image does.
if [ "$1" = minio ] && [ "$2" = server ]; then shift; fi
if [ "$1" = server ]; then set -- objstore "$@"; fi
exec "$@"
