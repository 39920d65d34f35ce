#!/usr/bin/env bash
# Builds both images of this commit for each platform, tries each, and only then pushes them.
set -euo pipefail
refuse() { echo "$1" >&2; exit 2; }

registry="${REGISTRY:-}"
registry="${registry#https://}"
registry="${registry%/}"
# Podman takes a single word without a port for a namespace of its default registry.
host='(localhost|[a-z0-9-]+(\.[a-z0-9-]+)+)(:[0-9]+)?|[a-z0-9-]+:[0-9]+'
[[ "$registry" =~ ^($host)(/[a-z0-9][a-z0-9._-]*)*$ ]] \
    || refuse "Name the registry in lower case, with a domain or a port, as in: make publish REGISTRY=registry.example/team"
IFS=', ' read -ra platforms <<< "${PLATFORMS:-linux/amd64,linux/arm64}"
command -v podman > /dev/null || refuse "This needs Podman (Debian: apt install podman qemu-user-static)."
git diff --quiet HEAD -- || refuse "Commit your changes first, because the images are built from a commit."
version="$(sed -n 's/^VERSION = "\(.*\)"$/\1/p' objstore_core/base/version.py)"
commit="$(git rev-parse HEAD)"
[ "$(git rev-parse --quiet --verify "v$version^{commit}")" = "$commit" ] \
    || refuse "Only a release is published. Tag this commit v$version, or check that tag out."

source="$(mktemp -d)"
list="localhost/objstore-publish-$$"
trap 'rm -rf "$source"; podman manifest rm "$list:full" "$list:slim" > /dev/null 2>&1 || true' EXIT
git archive HEAD | tar -x -C "$source"

for target in full slim; do
    podman manifest create "$list:$target"
    for platform in "${platforms[@]}"; do
        image="localhost/objstore:$version-$target-${platform//\//-}"
        # Cached layers may be those of another platform.
        podman build --layers=false --platform="$platform" --target="$target" --tag="$image" \
            --label="org.opencontainers.image.version=$version" \
            --label="org.opencontainers.image.revision=$commit" "$source"
        [[ "$platform/" = "$(podman image inspect --format '{{.Os}}/{{.Architecture}}' "$image")/"* ]] \
            || refuse "$image is for another platform, so nothing was pushed."
        podman run --rm --pull=never --network=none "$image" sh -c "$(cat deploy/image-build/smoke.sh)" \
            || refuse "$image did not store and return an object, so nothing was pushed."
        podman manifest add "$list:$target" "containers-storage:$image"
    done
done

tags=("full:$version" "slim:$version-slim")
# A fix for an earlier release must not move these back.
if [ "$(git tag --list 'v[0-9]*' --sort=version:refname | grep -v -e - | tail -n 1)" = "v$version" ]; then
    tags+=(full:latest slim:slim)
fi
for tag in "${tags[@]}"; do
    podman manifest push --all "$list:${tag%:*}" "docker://$registry/objstore:${tag#*:}"
    echo "Pushed $registry/objstore:${tag#*:}"
done
