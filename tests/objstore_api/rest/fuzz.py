"""`make fuzz`: schemathesis against a temporary store. Fails on any 5xx or undocumented body.

Usage: python -m tests.objstore_api.rest.fuzz SCHEMATHESIS [OPTION...]
"""

import json
import subprocess
import sys
from pathlib import Path

from tests.support.local_store import running_store


def main(program, *options):
    with running_store({}) as store:
        url, session = store.console()
        api = f"{url}/api/v1"

        def create(path, **body):
            response = session.post(f"{api}/{path}", json=body)
            response.raise_for_status()
            return response.json()

        for path in ("fuzz", "fuzz/objects/key", "fuzz/objects/kept"):
            session.put(f"{api}/buckets/{path}").raise_for_status()
        # Real names get past 404, and keep the run from revoking its token or using up the drives.
        fixed = {
            "path.bucket": "fuzz",
            "body.bucket": "fuzz",
            "path.key": "key",
            "path.drive_id": 1,
            "path.tenant": create("tenants", name="fuzz")["name"],
            "path.user_id": create("users", name="fuzz")["id"],
            "path.token_id": create("tokens", name="fuzz", scopes=["read"])["id"],
            "header.X-Objstore-Tenant": "default",
        }
        lines = [f'"{name}" = {json.dumps(value)}' for name, value in fixed.items()]
        (store.home / "schemathesis.toml").write_text("\n".join(["[parameters]", *lines]))
        command = [Path(program).absolute(), "run", f"{api}/schema/?format=json"]
        command += ["--header", f"Authorization: {session.headers['Authorization']}"]
        command += ["--checks", "not_a_server_error,response_schema_conformance"]
        command += ["--phases", "coverage,fuzzing", "--max-examples", "20", "--seed", "1"]
        # These would connect to generated addresses.
        outside = "remotes|event-targets|storage-classes|tiers|cdns|backups|connection-tests"
        command += ["--exclude-path-regex", f"/({outside})"]
        command += ["--suppress-health-check", "all", "--request-timeout", "60", *options]
        status = subprocess.run(command, cwd=store.home, check=False).returncode
        for line in (store.home / "logs" / "console.log").read_text().splitlines():
            if "Traceback" in line:
                print(line[-600:])
        session.get(f"{api}/me").raise_for_status()
        return status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
