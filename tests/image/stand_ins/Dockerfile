# Stand-ins, made of Debian's packages, for the images and the machine that the tests cannot have.
FROM python:3.14-slim AS packages
RUN apt-get update && apt-get install --yes --no-install-recommends \
    postgresql redis-server pgbackrest systemd dbus && rm -rf /var/lib/apt/lists/*

FROM packages AS postgres
ENV PATH=/usr/lib/postgresql/15/bin:$PATH PGDATA=/var/lib/postgresql/data
COPY postgres.sh /usr/local/bin/
VOLUME /var/lib/postgresql/data
STOPSIGNAL SIGINT
ENTRYPOINT ["postgres.sh"]
CMD ["postgres"]

# As the official image, it runs as `redis` in /data, and accepts other hosts without a password.
FROM packages AS redis
RUN install -d -o redis -g redis /data
WORKDIR /data
USER redis
ENTRYPOINT ["sh", "-c", "exec \"$@\" --protected-mode no", "--"]
CMD ["redis-server"]

FROM python:3.14-slim AS haproxy
RUN apt-get update && apt-get install --yes --no-install-recommends haproxy && rm -rf /var/lib/apt/lists/*
USER haproxy
STOPSIGNAL SIGUSR1
CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]

# A machine with objstore installed into /opt/objstore/.venv.
FROM packages AS host
RUN systemctl disable postgresql redis-server \
 && systemctl mask getty.target console-getty.service systemd-sysctl.service systemd-binfmt.service \
    apt-daily.timer apt-daily-upgrade.timer
COPY --from=localhost/objstore:test /opt/objstore /opt/objstore
