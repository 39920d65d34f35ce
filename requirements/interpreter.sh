#!/usr/bin/env bash
# Print the interpreter to make .venv with: the fastest there is of those that can run the store, nothing if none can.
# Builds of one version differ: without profile-guided optimisation, as version managers make them unless told
# otherwise, one needs half as much time again as a distribution's. On 3.15, orjson and PyIceberg may have to be compiled.
# Timing on a busy machine varies more than that, so it decides only between builds of the same kind.
probe='
import os, sys, sysconfig, time
if sys.version_info < (3, 14): sys.exit(1)
import ensurepip, venv

class Row:
    def __init__(self, number): self.number = number
    def text(self): return "%d:%s" % (self.number, "row")

def lap():
    began, rows = time.perf_counter(), {}
    for number in range(10_000):
        rows[number & 255] = Row(number).text().encode().partition(b":")
    return time.perf_counter() - began

# Debian optimizes its build without this option.
is_optimized = sys.base_prefix == "/usr" or "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or "")
rank = 2 if sys.version_info >= (3, 15) else 0 if is_optimized else 1
print(rank, int(min(lap() for _ in range(9)) * 1e6), os.path.realpath(sys.executable))
'
# A version manager stands several times on the PATH, and its stand-ins may not start.
for name in python3.14 python3.15 python3 python; do
    type -aP "$name"
done | awk '!seen[$0]++' | while read -r found; do
    "$found" -c "$probe" 2>/dev/null
done | sort -n -k1,1 -k2,2 | head -1 | cut -d' ' -f3-
