#!/usr/bin/env bash
# Resolve *.in afresh and write the pinned locks: base.txt, test.txt (on top of it), clients.txt and dev.txt (on top
# of both), and clients-analytics.txt, clients-s3fs.txt, docs.txt and plots.txt, each of which is an environment of its own.
# Run by `make lock` with the Python that .python-version names.
set -euo pipefail
cd "$(dirname "$0")"
python="${1:-python3}"
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
"$python" -m venv "$scratch/venv"
pip="$scratch/venv/bin/pip"
"$pip" uninstall --quiet --yes setuptools
: > "$scratch/have"
for name in base test clients dev; do
    "$pip" install --quiet --prefer-binary -c "$scratch/have" -r "$name.in"
    "$pip" freeze --all --exclude pip | sort -f > "$scratch/now"
    {
        echo "# Pinned by \`make lock\` from $name.in: do not edit by hand."
        comm -13 <(sort "$scratch/have") <(sort "$scratch/now") | sort -f
    } > "$name.txt"
    cp "$scratch/now" "$scratch/have"
done
for name in clients-analytics clients-s3fs docs plots; do
    "$python" -m venv "$scratch/$name"
    "$scratch/$name/bin/pip" install --quiet --prefer-binary -r "$name.in"
    {
        echo "# Pinned by \`make lock\` from $name.in: do not edit by hand."
        "$scratch/$name/bin/pip" freeze --exclude pip --exclude setuptools | sort -f
    } > "$name.txt"
done
