"""Debian's slapd on loopback, with TLS and StartTLS."""

import shutil
import socket
import subprocess
from contextlib import contextmanager

import ldap3
import pytest

from tests.support.certificates import write_certificate
from tests.support.local_store import free_ports
from tests.support.nodes import wait_until

BASE = "dc=example,dc=org"
PEOPLE, GROUPS, SERVICE = f"ou=people,{BASE}", f"ou=groups,{BASE}", f"cn=objstore,{BASE}"
SERVICE_PASSWORD, PASSWORD = "service-password", "pass wörd²-of-a-person"
# Like Active Directory, it accepts a DN with an empty password.
_CONFIGURATION = """
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/inetorgperson.schema
attributetype (1.2.840.113556.1.4.8 NAME 'userAccountControl' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27)
moduleload back_mdb
allow bind_anon_dn
TLSCertificateFile {directory}/server.pem
TLSCertificateKeyFile {directory}/server.pem
database mdb
dbnosync
directory {directory}
suffix "{base}"
rootdn "cn=admin,{base}"
rootpw admin
access to filter=(description=hidden) by * none
access to * by dn.exact="{service}" read by * auth
"""


class Slapd:
    def __init__(self, directory):
        self.directory = directory
        self.port, self.tls_port = free_ports(2)
        self.url = f"ldap://127.0.0.1:{self.port}"
        write_certificate(directory / "server.pem")
        self.certificate = (directory / "server.pem").read_text().split("-----BEGIN PRIVATE")[0]
        text = _CONFIGURATION.format(directory=directory, base=BASE, service=SERVICE)
        (directory / "slapd.conf").write_text(text)
        self.settings = {
            "kind": "ldap",
            "servers": [self.url],
            "bind_dn": SERVICE,
            "secret": SERVICE_PASSWORD,
            "user_bases": [PEOPLE],
            "group_bases": [GROUPS],
        }
        self.minio_variables = {
            f"MINIO_IDENTITY_LDAP_{name}": value
            for name, value in {
                "SERVER_ADDR": f"127.0.0.1:{self.port}",
                "SERVER_INSECURE": "on",
                "LOOKUP_BIND_DN": SERVICE,
                "LOOKUP_BIND_PASSWORD": SERVICE_PASSWORD,
                "USER_DN_SEARCH_BASE_DN": PEOPLE,
                "USER_DN_SEARCH_FILTER": "(uid=%s)",
                "GROUP_SEARCH_BASE_DN": GROUPS,
                "GROUP_SEARCH_FILTER": "(&(objectclass=groupOfNames)(member=%d))",
            }.items()
        }

    def start(self):
        if not (program := shutil.which("slapd") or shutil.which("/usr/sbin/slapd")):
            pytest.skip("NOT TESTED: slapd is not installed")
        urls = f"{self.url} ldaps://127.0.0.1:{self.tls_port}"
        command = [program, "-d", "0", "-f", self.directory / "slapd.conf", "-h", urls]
        self.process = subprocess.Popen(command)
        wait_until(self._is_listening)
        server = ldap3.Server(self.url, get_info=ldap3.NONE)
        self.admin = ldap3.Connection(
            server,
            f"cn=admin,{BASE}",
            "admin",
            auto_bind=True,
            raise_exceptions=True,
            check_names=False,
        )

    def stop(self):
        self.process.kill()
        self.process.wait()

    def limit_searches(self, limits):
        """Restart with this `sizelimit`."""
        self.stop()
        with (self.directory / "slapd.conf").open("a") as file:
            file.write(f"sizelimit {limits}\n")
        self.start()

    def person(self, name, rdn=None, **more):
        dn = f"{rdn or f'uid={name}'},{PEOPLE}"
        attributes = {"uid": name, "cn": name, "sn": name, "userPassword": PASSWORD.encode()}
        self.admin.add(dn, ["inetOrgPerson", "extensibleObject"], attributes | more)
        return dn

    def group(self, name, *members):
        self.admin.add(dn := f"cn={name},{GROUPS}", "groupOfNames", {"member": [SERVICE, *members]})
        return dn

    def set(self, dn, **values):
        self.admin.modify(dn, {name: [(ldap3.MODIFY_REPLACE, one)] for name, one in values.items()})

    def set_members(self, group, *members):
        self.set(group, member=[SERVICE, *members])

    def _is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


@contextmanager
def running_slapd(directory):
    """It has `analyst`, who is in the group `data`, and `guest`, who is in none."""
    (directory / "slapd").mkdir()
    slapd = Slapd(directory / "slapd")
    slapd.start()
    try:
        slapd.admin.add(BASE, "domain")
        slapd.admin.add(SERVICE, "person", {"sn": "service", "userPassword": SERVICE_PASSWORD})
        for base in (PEOPLE, GROUPS):
            slapd.admin.add(base, "organizationalUnit")
        slapd.analyst, slapd.guest = slapd.person("analyst"), slapd.person("guest")
        slapd.data = slapd.group("data", slapd.analyst)
        yield slapd
    finally:
        slapd.stop()
