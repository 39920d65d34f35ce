"""A command imports only what it needs, which is most of the time that a short one takes."""

import subprocess
import sys

from tests.support.repository import REPOSITORY

COMMAND = "from objstore_site.cli import main; main()"
ADMIN_PAGES = "from django.contrib import admin; print(*admin.site._registry.values())"


def last_line(environment, program, *arguments):
    command = [sys.executable, "-c", program, *arguments]
    output = subprocess.check_output(command, cwd=REPOSITORY, env=environment, text=True)
    return set(output.splitlines()[-1].split())


def test_listing_buckets_loads_no_large_library_and_no_admin_page(process_environment):
    program = f"{COMMAND}; import sys; print(*sys.modules)"

    loaded = last_line(process_environment, program, "bucket", "list")

    assert "buckets.models" in loaded
    assert not loaded & {
        *("aiohttp", "awscrt", "botocore", "celery", "cryptography.x509", "prometheus_client"),
        *("redis", "urllib3", "yaml", "buckets.admin", "objects.store"),
    }


def test_a_command_that_loads_the_urls_gets_every_admin_page(process_environment):
    pages = f"import objstore_site.urls; {ADMIN_PAGES}"

    in_command = last_line(process_environment, f"{COMMAND}; {pages}", "bucket", "list")

    assert "jobs.JobAdmin" in in_command
    assert in_command == last_line(process_environment, f"import objstore_site.wsgi; {pages}")


def test_djangos_own_commands_get_the_admin_pages_at_once(process_environment):
    assert "jobs.JobAdmin" in last_line(process_environment, COMMAND, "shell", "-c", ADMIN_PAGES)
