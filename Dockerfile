# One image for every process of the store; compose, Kubernetes and plain `docker run` choose the role:
#   docker run IMAGE objstore serve gateway
#   docker run IMAGE server /data
# `--target slim` leaves out Parquet, Iceberg, SFTP, Kafka, etcd and MinIO's client.
FROM python:3.14-slim AS build
WORKDIR /opt/objstore
# For the C extension.
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev
COPY requirements/base.in requirements/base.txt /src/requirements/
# The empty file tells error messages that a missing feature needs another image.
RUN python -m venv .venv && touch .venv/objstore-image \
 && .venv/bin/pip install --no-cache-dir --prefer-binary --use-pep517 -r /src/requirements/base.in -c /src/requirements/base.txt
COPY . /src
RUN .venv/bin/pip install --no-cache-dir --no-deps /src \
 && .venv/bin/python -c 'import objstore_core.base.c._native' \
 && .venv/bin/python -m objstore_site.local.fetch

FROM build AS build-slim
RUN bash /src/deploy/image-build/prune.sh confluent-kafka && .venv/bin/python /src/deploy/image-build/licenses.py

FROM build AS build-full
# --build-arg EXTRAS= leaves out the optional libraries, above all pyarrow.
ARG EXTRAS=[parquet,iceberg,sftp]
RUN .venv/bin/pip install --no-cache-dir --prefer-binary \
    -c /src/requirements/base.txt -c /src/requirements/test.txt "/src$EXTRAS" \
 && if [ "$(uname -m)" = x86_64 ]; then \
    .venv/bin/python -c 'from objstore_site.embedded import programs as p; raise SystemExit(p.fetch(p.ETCD_FETCHED, p.ETCD_PACKAGES) or 0)' \
    && .venv/bin/python -m objstore_site.local.fetch /opt/objstore/.venv/mc minio-client; fi \
 && bash /src/deploy/image-build/prune.sh && .venv/bin/python /src/deploy/image-build/licenses.py

FROM python:3.14-slim AS runtime
# Compose files written for MinIO often run curl as their health check. initdb needs nss_wrapper under a uid without an account.
RUN apt-get update && apt-get install --yes --no-install-recommends curl libnss-wrapper \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 900 --create-home --home-dir /var/lib/objstore objstore
# pip compiles what it installs, but the base image has no bytecode for the standard library.
RUN python -m compileall -q -x '/(tests?|site-packages|idlelib|tkinter|turtledemo|pydoc_data)/' "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
WORKDIR /opt/objstore
COPY manage.py ./
ENV PATH=/opt/objstore/bin:/opt/objstore/.venv/bin:$PATH \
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
# Any uid can use a fresh named volume there.
RUN chmod 1777 /data /data1 /data2 /data3 /data4 && chmod 755 /var/lib/objstore
COPY deploy/entrypoint.sh /usr/local/bin/objstore-entrypoint
COPY deploy/image bin
# The paths that scripts for MinIO's image use. They also expect `sh` to be bash, which expands {a,b}
# and replaces itself with its last command, so that the server gets the signal to stop.
RUN ln -s /opt/objstore/bin/objstore /usr/bin/minio && ln -s /opt/objstore/bin/mc /usr/bin/mc \
 && ln -s /usr/local/bin/objstore-entrypoint /usr/bin/docker-entrypoint.sh && ln -sf bash /bin/sh \
 && ln -s /opt/objstore/.venv/licenses /licenses
# No USER: the entry point, `minio` and `objstore` fix the volume's owner and then give up root.
EXPOSE 9000 9001 9091 9101
ENTRYPOINT ["objstore-entrypoint"]
CMD ["objstore", "serve", "gateway"]

FROM runtime AS slim
COPY --from=build-slim /opt/objstore/.venv .venv

# The last stage is the default target.
FROM runtime AS full
COPY --from=build-full /opt/objstore/.venv .venv
# On arm64 these two come from Debian: etcd 3.4 refuses to run there, and conda-forge may have no mc.
RUN if [ "$(uname -m)" != x86_64 ]; then \
    apt-get update && apt-get install --yes --no-install-recommends etcd-server minio-client \
    && apt-get clean && rm -rf /var/lib/apt/lists/* \
    && mkdir -p .venv/mc/bin && ln -s /usr/bin/minio-client .venv/mc/bin/mc; fi
