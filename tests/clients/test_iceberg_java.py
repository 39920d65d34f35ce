"""Seeded operations give the same metadata in our catalog as in Java's in-memory one.

ICEBERG_JARS names a folder with another version of the library than Trino's, and its dependencies.
RECORD=1 rewrites the sequences that CI replays without Java.
"""

import json
import os
import subprocess
from itertools import groupby
from pathlib import Path

import pytest

from tests.clients.installed import PROGRAMS
from tests.clients.trino import ICEBERG_PLUGIN, JAVA, JAVAC, SERVER, needs_trino
from tests.support.iceberg_sequences import RECORDINGS, Comparable, changes

pytestmark = [pytest.mark.clients, needs_trino]

JARS = Path(os.environ.get("ICEBERG_JARS") or ICEBERG_PLUGIN)
STEPS = 40
SUBJECTS = [("Tables", 20, 3)]
if not any(JARS.glob("iceberg-core-1.4.*")):  # whose REST client has no views
    SUBJECTS.append(("Views", 5, 1))


@pytest.mark.parametrize(("subject", "seeds", "recorded"), SUBJECTS)
def test_the_metadata_agrees_after_each_step(
    store, account, witness, tmp_path, subject, seeds, recorded
):
    bucket = f"java-{subject.lower()}"
    witness.create_bucket(Bucket=bucket)
    store.manage("bucket", "set", bucket, "--iceberg", "on")

    steps = run_java(tmp_path, account, bucket, subject, seeds)

    assert len(steps) == seeds * STEPS
    assert sum("error" in one["reference"] for one in steps) < len(steps) / 2
    for seed, sequence in groupby(steps, lambda one: one["seed"]):
        lines = [json.dumps(one, separators=(",", ":")) + "\n" for one in compare(sequence)]
        if os.environ.get("RECORD") and seed < recorded:
            (RECORDINGS / f"{subject.lower()}-{seed}.jsonl").write_text("".join(lines))


def run_java(directory, account, bucket, subject, seeds):
    path = ("-cp", f"{directory}:{JARS}/*:{SERVER}/lib/*")
    sources = [PROGRAMS / "iceberg" / f"{name}.java" for name in ("Sequences", subject)]
    subprocess.run([JAVAC, *path, "-proc:none", "-d", directory, *sources], check=True)
    target = (f"{account.endpoint}/_iceberg", bucket, f"{account.access_key}:{account.secret_key}")
    command = [*JAVA, *path, "Sequences", *target, subject, str(seeds), str(STEPS)]
    output = directory / "steps.jsonl"
    with output.open("w") as file:
        subprocess.run(command, stdout=file, check=True)
    return [json.loads(line) for line in output.read_text().splitlines() if line.startswith("{")]


def compare(sequence):
    """Yields each step's requests, and what they changed in Java's catalog."""
    ours, reference, before = Comparable(), Comparable(), {}
    for number, step in enumerate(sequence):
        operation = step["reference"]["operation"]
        where = f"seed {step['seed']}, step {number}: {operation} {step['ours'].get('error', '')}"
        expected = reference.of(step["reference"]["metadata"], operation)
        assert step["ours"]["operation"] == operation, where
        assert ours.of(step["ours"]["metadata"], operation) == expected, where
        if step["requests"]:
            changed = changes(before, expected)
            yield {"operation": operation, "requests": step["requests"], "changes": changed}
        before = expected
