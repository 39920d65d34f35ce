"""The doctor and the metric report a certificate's expiry."""

from weakref import WeakSet

import pytest

from objstore_core.base import tls
from objstore_core.base.config import Config
from objstore_core.base.observability import metrics
from objstore_site.hosts import certificate
from tests.support.certificates import write_certificate


@pytest.fixture
def settings(tmp_path, monkeypatch):
    monkeypatch.setattr(tls, "_reloaders", WeakSet())
    monkeypatch.setattr(metrics.certificate_expiry, "values", {})
    return Config.from_env({"OBJSTORE_TLS_CERT_FILE": str(tmp_path / "cert.pem")})


@pytest.mark.parametrize(("days", "levels"), [(15, []), (13, ["warning"]), (-1, ["error"])])
def test_the_doctor_warns_two_weeks_ahead(settings, days, levels):
    write_certificate(settings.tls.cert_file, days)

    assert [finding.level for finding in certificate.check(settings)] == levels


def test_the_metric_follows_a_renewal_but_not_a_certificate_without_its_key(settings):
    write_certificate(file := settings.tls.cert_file)
    _serving = tls.server_context(settings.tls)
    write_certificate(file, 30)
    renewed = tls.expires_at(file).timestamp()
    tls.measure_expiry()
    write_certificate(file, 90)
    file.write_text(file.read_text().partition("-----BEGIN PRIVATE")[0])
    tls.measure_expiry()

    assert metrics.certificate_expiry.value() == renewed


def test_the_earliest_expiry_of_all_processes_is_reported(settings, tmp_path):
    for process, expiry in (("gateway", 200), ("console", 100), ("swift", 300)):
        metrics.certificate_expiry.set(expiry)
        metrics.write(tmp_path, process)

    assert f"{metrics.certificate_expiry.name} 100.0" in metrics.exposition(tmp_path)
