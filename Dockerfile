# One image for every process of the store; compose, Kubernetes and plain `docker run` choose the role:
#   docker run IMAGE objstore serve gateway
FROM python:3.12-slim AS build
WORKDIR /opt/objstore
RUN python -m venv .venv
COPY . /src
# --build-arg EXTRAS= leaves out llvmlite (180 MB).
ARG EXTRAS=[fast-md5]
# Backups need PostgreSQL's programs. py-rattler fetches them into .venv/servers, and is not needed afterwards.
RUN .venv/bin/pip install --no-cache-dir --prefer-binary \
    -c /src/requirements/base.txt -c /src/requirements/test.txt "/src$EXTRAS" \
 && .venv/bin/python -c "from objstore_site.local import programs; programs.postgresql(None)" \
 && .venv/bin/pip uninstall --yes py-rattler

FROM python:3.12-slim
# Compose files written for MinIO often run curl as their health check.
RUN apt-get update && apt-get install --yes --no-install-recommends curl && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 900 --create-home --home-dir /var/lib/objstore objstore
WORKDIR /opt/objstore
COPY --from=build /opt/objstore/.venv .venv
COPY manage.py ./
ENV PATH=/opt/objstore/.venv/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    PYTHONDONTWRITEBYTECODE=1 \
    DJANGO_SETTINGS_MODULE=objstore_site.settings \
    OBJSTORE_HOME=/var/lib/objstore \
    MALLOC_ARENA_MAX=2 \
    MALLOC_MMAP_THRESHOLD_=262144 \
    MALLOC_TRIM_THRESHOLD_=1048576
# Drives and keys of the home; made here so that fresh named volumes belong to the store's user.
RUN install -d -o objstore -g objstore /var/lib/objstore/keys /var/lib/objstore/run \
    /var/lib/objstore/drives/node-1 /var/lib/objstore/drives/node-2 /var/lib/objstore/drives/node-3
# For `server /data`, as in MinIO's image, whose users mount certificates at /root/.minio/certs.
RUN install -d -o objstore -g objstore /data /data1 /data2 /data3 /data4 && chmod 711 /root
COPY deploy/entrypoint.sh /usr/local/bin/objstore-entrypoint
USER objstore
EXPOSE 9000 9001 9091 9101
ENTRYPOINT ["objstore-entrypoint"]
CMD ["objstore", "serve", "gateway"]
