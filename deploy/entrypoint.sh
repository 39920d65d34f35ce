#!/bin/sh
# The image's entry point. It takes `server ...` as MinIO's image does, and any other command.
case "$1" in
    server | -*) exec minio "$@" ;;
    minio | objstore) exec "$@" ;;
esac
# A script may need root to prepare the volume. The server then gives up root itself.
case "$*" in
    *"minio server"* | *"objstore server"*) exec "$@" ;;
esac
[ "$(id -u)" = 0 ] || exec "$@"
exec /opt/objstore/.venv/bin/python -P -m objstore_site.server.container "$@"
