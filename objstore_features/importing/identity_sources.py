"""Where a run's identities come from: the admin API in every pass, or a file at the start."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict

from botocore.exceptions import ClientError

from objstore_core.base.errors import InvalidRequest, StoreError
from objstore_features.importing import iam_export, minio_admin
from objstore_features.importing.findings import IDENTITY, NOTE
from objstore_features.importing.iam_export import Export
from objstore_features.importing.identities import IdentityImporter
from objstore_features.importing.services import Services
from objstore_features.replication.errors import reason_of
from objstore_features.replication.formats.inventory import MAX_FINDINGS, Report
from objstore_features.replication.models import Import
from objstore_features.replication.peers.remote_client import CLIENT_ERRORS, RemoteClient

_API, _FILE = "api", "file"
_OUTDATED = (
    "The identities come from an earlier file, and lack the source's later changes."
    " Export it again, and repeat this step with the new file."
)


def fetch(client: RemoteClient) -> Export:
    """`InvalidRequest` says why the admin API did not give them."""
    try:
        return iam_export.parse(minio_admin.export_identities(client))
    except (StoreError, *CLIENT_ERRORS) as error:
        is_refused = isinstance(error, ClientError | StoreError)
        advice = (
            " The source must be a MinIO, and the key needs admin:ExportIAM." if is_refused else ""
        )
        reason = reason_of(error).rstrip(".")
        raise InvalidRequest(f"Cannot read the source's identities: {reason}.{advice}") from None


def choose(run: Import, export: Export | None) -> None:
    """Import the identities of a file now, or without one, have each pass ask the admin API."""
    run.identities = {"source": _API}
    if export is not None:
        report = Report()
        importer = IdentityImporter(run, export, report)
        for _ in importer.steps():
            pass
        run.identities = {"source": _FILE, "counts": importer.counts, "report": asdict(report)}
    run.save(update_fields=["identities"])


def mark_outdated(run: Import) -> None:
    """Have the report say that the last pass came without a new file."""
    if run.identities.get("source") == _FILE:
        run.identities = run.identities | {"is_outdated": True}
        run.save(update_fields=["identities"])


def steps(run: Import, client: RemoteClient, services: Services, report: Report) -> Iterator[bool]:
    """End a pass with the identities. Yields False, so that the job keeps its time slice."""
    run.refresh_from_db(fields=["identities"])
    if run.identities.get("source") == _FILE:
        if run.identities.get("is_outdated"):
            report.add(NOTE, detail=_OUTDATED)
        of_file = Report(**run.identities["report"])
        for problem, count in of_file.problems.items():
            report.problems[problem] = report.problems.get(problem, 0) + count
        report.findings += of_file.findings[: MAX_FINDINGS - len(report.findings)]
    elif run.identities:
        try:
            services.require_directory()
            export = fetch(client)
        except StoreError as error:
            report.add(IDENTITY, detail=reason_of(error))
            return
        importer = IdentityImporter(run, export, report)
        for _ in importer.steps():
            yield False
        unchanged = Import.objects.filter(id=run.id, identities__source=_API)
        unchanged.update(identities={"source": _API, "counts": importer.counts})
