#!/usr/bin/env bash
# Removes what the store never loads from the image's virtual environment, and the packages given as arguments.
# All of PostgreSQL's programs and extensions stay. tests/image/check_contents.py uses what is left.
set -euo pipefail
shopt -s extglob nullglob
cd /opt/objstore/.venv

# py-rattler has fetched the servers, and the store's user could not install further ones here.
bin/pip uninstall --quiet --yes py-rattler setuptools "$@"

for prefix in servers servers-etcd-*/ mc; do
    rm -rf "$prefix"/{include,man,share/{doc,info,locale,man},lib/{*.a,cmake,pgxs,pkgconfig}}
done
rm -f servers/bin/redis-benchmark servers-etcd-*/bin/etcdctl
# The tools of libraries that PostgreSQL links to.
rm -rf servers/bin/openssl servers/sbin

packages=$(bin/python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
(
    cd "$packages"
    # The console is in English, draws Lucide's icons, and shows its API with Swagger UI.
    find django rest_framework -path '*/locale/*' -name '*.[pm]o' -not -path '*/en/*' -delete
    rm -rf apprise/i18n/!(en|__pycache__)/
    rm -rf fontawesome drf_spectacular_sidecar/static/*/redoc
    find bootstrap drf_spectacular_sidecar rest_framework -name '*.map' -delete
    # Models of AWS services, other than those that we serve and those that provide credentials.
    rm -rf botocore/data/!(s3|iam|sts|sso|sso-oidc|signin)/
    # Arrow's RPC framework, and what only builds or tests need.
    rm -rf pyarrow/{include,src,tests,*flight*}
    rm -rf django/contrib/gis django/db/backends/{mysql,oracle}
    # Only pip and Celery's interactive shell need these, and they can start without bytecode.
    find pip prompt_toolkit wcwidth -name '*.pyc' -delete
    # Thumbnails need no AVIF, fonts or colour profiles.
    rm -f PIL/_{avif,imagingft,imagingcms}.*.so pillow.libs/lib{avif,freetype,harfbuzz,brotli,png,lcms}*
    # The backend for PyPy.
    rm -f zstandard/_cffi.*.so
)

# strip can break a module that patchelf has rewritten, which a library search path gives away.
find "$packages" -name '*.so' -not -path '*.libs/*' | while read -r module; do
    [[ $(readelf --dynamic "$module") == *PATH* ]] || strip --strip-unneeded "$module"
done
strip --strip-debug servers/bin/redis-{server,cli} servers/lib/lib{{stdc++,gomp,itm,quadmath}.so.*.*,jemalloc.so.*}
servers/bin/redis-server --version
servers/bin/postgres --version
