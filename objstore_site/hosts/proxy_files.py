"""The configuration files of nginx and HAProxy. Callers pass only values that need no quoting."""

from __future__ import annotations

from dataclasses import dataclass

from objstore_core.base.errors import ConfigurationError
from objstore_site.system.network import bracketed

_HEADING = "# From `objstore cluster proxy-config`. Generate it again when the hosts change."
_NGINX_PROXYING = """\
    # The hosts log each request, without the signatures of presigned URLs.
    access_log off;

    # Signatures cover the Host header, every x-amz-* header and the exact path.
    ignore_invalid_headers off;
    merge_slashes off;
    large_client_header_buffers 4 32k;
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
    proxy_set_header X-Forwarded-Proto $scheme;
    proxy_set_header Connection "";
    proxy_http_version 1.1;
    proxy_redirect off;

    # Bodies of any size are streamed in both directions.
    client_max_body_size 0;
    proxy_request_buffering off;
    proxy_buffering off;
    proxy_buffer_size 64k;
    proxy_buffers 4 64k;

    proxy_connect_timeout 1s;
    proxy_send_timeout 10m;
    proxy_read_timeout 10m;
    proxy_next_upstream error timeout http_503;"""


@dataclass(frozen=True, kw_only=True)
class Backend:
    """One host. Each service is `ADDRESS:PORT`; `swift` is empty if that API is off."""

    name: str
    s3: str
    console: str
    swift: str
    serves_https: bool


@dataclass(frozen=True, kw_only=True)
class Balancer:
    """Without `certificate` it serves HTTP; without `verify_name` it trusts any HTTPS backend."""

    address: str
    s3_port: int
    console_port: int
    swift_port: int | None
    certificate: str
    verify_name: str
    verify_ca: str
    backends: tuple[Backend, ...]


def nginx(balancer: Balancer) -> str:
    """A whole nginx.conf. Raises `ConfigurationError` if only some hosts serve HTTPS."""
    backends = balancer.backends
    if len({backend.serves_https for backend in backends}) > 1:
        raise ConfigurationError(
            "Only some hosts serve HTTPS, and nginx cannot mix the two. Set tls.cert_file on all"
            " hosts or on none, or use haproxy."
        )
    scheme = "https" if backends[0].serves_https else "http"
    listen = " ssl" if balancer.certificate else ""
    listen += " ipv6only=off" if balancer.address == "::" else ""
    address, swift = bracketed(balancer.address), ""
    if balancer.swift_port is not None:
        upstream = _nginx_data_upstreams("swift", [backend.swift for backend in backends])
        server = _nginx_data_server("swift", f"{address}:{balancer.swift_port}{listen}", scheme)
        swift = f"\n{upstream}\n\n{server}\n"
    return f"""{_HEADING}
worker_processes auto;
worker_rlimit_nofile 16384;

events {{
    worker_connections 8192;
}}

http {{
{_NGINX_PROXYING}
    # No more tries than hosts, so that a client gets the last host's own 503 and not a 502.
    proxy_next_upstream_tries {min(3, len(backends))};
{_nginx_tls(balancer)}
    map $request_method$content_length$http_transfer_encoding $is_repeatable {{
        ~^(GET|HEAD|DELETE|PUT0)0?$ 1;
    }}

    # During a failover no host is ready. The backups keep serving then.
{_nginx_data_upstreams("s3", [backend.s3 for backend in backends])}

{_nginx_upstream("console", [backend.console for backend in backends])}

{_nginx_data_server("s3", f"{address}:{balancer.s3_port}{listen}", scheme)}
{swift}
    server {{
        listen {address}:{balancer.console_port}{listen};

        location / {{
            proxy_pass {scheme}://objstore_console;
        }}
    }}
}}
"""


def _nginx_data_server(service: str, listen: str, scheme: str) -> str:
    return f"""\
    server {{
        listen {listen};

        # A 503 may be a rate limit's, so only one from /ready takes a host out of rotation.
        location / {{
            proxy_pass {scheme}://objstore_{service};
            proxy_next_upstream error timeout;
            proxy_intercept_errors on;
            set $skips_check $is_repeatable;
            if ($is_repeatable) {{
                error_page 503 = @repeat;
            }}
            mirror ready;
            mirror_request_body off;
        }}

        # After a 503, try other hosts, and ask up to three whether they are ready.
        location @repeat {{
            proxy_pass {scheme}://objstore_{service}_repeat;
            set $skips_check "";
            mirror ready;
            mirror ready;
            mirror ready;
            mirror_request_body off;
        }}

{_nginx_ready_check(service, scheme)}
    }}"""


def _nginx_ready_check(service: str, scheme: str) -> str:
    return f"""\
        # A streamed body cannot be repeated, so each upload also asks one host for /ready.
        # Without a leading slash, this location hides no object.
        location = ready {{
            internal;
            if ($skips_check) {{
                return 204;
            }}
            set $args "";
            proxy_pass {scheme}://objstore_{service}/ready;
            proxy_method GET;
            proxy_pass_request_headers off;
            proxy_pass_request_body off;
            proxy_set_header Host localhost;
            proxy_set_header Connection "";
            proxy_set_header Content-Length "";
            proxy_read_timeout 2s;
            proxy_next_upstream error timeout http_503 non_idempotent;
        }}"""


def _nginx_data_upstreams(service: str, places: list[str]) -> str:
    """Repeated requests have their own group, so that their 503s affect no other request."""
    return "\n\n".join(_nginx_upstream(name, places) for name in (service, f"{service}_repeat"))


def _nginx_upstream(service: str, places: list[str]) -> str:
    lines = [
        f"zone objstore_{service} 1m;",
        "least_conn;",
        *(f"server {place} max_fails=1 fail_timeout=5s;" for place in places),
        *(f"server {place} max_fails=0 backup;" for place in places),
        "keepalive 64;",
    ]
    body = "".join(f"        {line}\n" for line in lines)
    return f"    upstream objstore_{service} {{\n{body}    }}"


def _nginx_tls(balancer: Balancer) -> str:
    lines = []
    if balancer.certificate:
        lines += [
            f"ssl_certificate {balancer.certificate};",
            f"ssl_certificate_key {balancer.certificate};",
            "ssl_protocols TLSv1.2 TLSv1.3;",
        ]
    if balancer.backends[0].serves_https:
        lines.append("proxy_ssl_protocols TLSv1.2 TLSv1.3;")
        if balancer.verify_name:
            lines += [
                "proxy_ssl_verify on;",
                "proxy_ssl_verify_depth 4;",
                f"proxy_ssl_name {balancer.verify_name};",
                f"proxy_ssl_trusted_certificate {balancer.verify_ca};",
            ]
    return "".join(f"    {line}\n" for line in lines)


def haproxy(balancer: Balancer) -> str:
    """A whole haproxy.cfg."""
    port = balancer.swift_port
    swift = "" if port is None else f"\n{_haproxy_service(balancer, 'swift', port)}\n"
    return f"""{_HEADING}
global
    maxconn 4096
    tune.bufsize 65536

defaults
    mode http
    balance leastconn
    option forwardfor
    option redispatch 1
    retries 3
    timeout connect 1s
    timeout check 2s
    timeout http-request 60s
    timeout client 10m
    timeout server 10m
    default-server inter 1s fall 2 rise 1 init-addr libc,none

{_haproxy_service(balancer, "s3", balancer.s3_port)}

{_haproxy_service(balancer, "console", balancer.console_port)}
{swift}"""


def _haproxy_service(balancer: Balancer, service: str, port: int) -> str:
    bind = f"{bracketed(balancer.address)}:{port}"
    bind += " v4v6" if balancer.address == "::" else ""
    bind += f" ssl crt {balancer.certificate}" if balancer.certificate else ""
    scheme, verify = "https" if balancer.certificate else "http", "verify none"
    if balancer.verify_name:
        verify = f"verify required ca-file {balancer.verify_ca} verifyhost {balancer.verify_name}"
    ready, running, is_probed = [], [], service != "console"
    for backend in balancer.backends:
        place = {"s3": backend.s3, "console": backend.console, "swift": backend.swift}[service]
        server = f"    server {backend.name} {place}"
        server += f" ssl {verify}" if backend.serves_https else ""
        ready.append(f"{server} {'check' if is_probed else f'track s3_ready/{backend.name}'}")
        running.append(f"{server} check")
    return "\n".join(
        [
            f"frontend {service}",
            f"    bind {bind}",
            f"    http-request set-header X-Forwarded-Proto {scheme}",
            "    # During a failover no host is ready, but the hosts hold requests until it ends.",
            f"    use_backend {service}_running if {{ nbsrv({service}_ready) eq 0 }}",
            f"    default_backend {service}_ready",
            "",
            f"backend {service}_ready",
            *(["    option httpchk GET /ready"] if is_probed else []),
            *ready,
            "",
            f"backend {service}_running",
            *running,
        ]
    )
