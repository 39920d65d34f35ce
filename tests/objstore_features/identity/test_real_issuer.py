"""Log-ins against npm's `oidc-provider`."""

import re
import shutil
import subprocess
from pathlib import Path
from urllib.parse import parse_qs, urlencode, urljoin, urlsplit

import pytest
import requests
from django.test import Client

from tests.support.in_process.aws import Aws, allow, document
from tests.support.in_process.company_logins import exchange, remove_sources, role_of, writable

pytestmark = pytest.mark.extended

CALLBACK = "http://testserver/oauth_callback"


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    if not shutil.which("npm"):
        pytest.skip("NOT TESTED: npm is not installed")
    folder = tmp_path_factory.mktemp("issuer")
    install = ["npm", "install", "--no-audit", "--ignore-scripts", "--prefix", folder]
    subprocess.run([*install, "oidc-provider@8.8.1"], check=True, timeout=300)
    script = shutil.copy(Path(__file__).with_name("oidc_provider.mjs"), folder)
    with subprocess.Popen(["node", script], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield next(line for line in process.stdout if line.startswith("http")).strip()
        finally:
            process.kill()


@pytest.fixture(autouse=True)
def source(url, api, operator, bucket):
    remove_sources()
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{jwt:preferred_username}}/*")
    Aws.of(api).iam.create_policy(PolicyName="home", PolicyDocument=document(home))
    client = {"kind": "oidc", "issuer": url, "client_id": "app", "secret": "client-secret"}
    rights = {"tenant": api.tenant.name, "policy_claim": "groups", "allowed_policies": ["*"]}
    operator.post(
        "identity-sources", client | rights | {"name": "sso", "userinfo": True}, expect=201
    )


def sign_in(location, name):
    """Fill in the issuer's forms, and return where it then sends the browser."""
    with requests.Session() as browser:
        while not location.startswith(CALLBACK):
            page = browser.get(location, allow_redirects=False, timeout=60)
            if prompt := re.search(r'name="prompt" value="(\w+)"', page.text):
                form = {"prompt": prompt[1], "login": name, "password": "any"}
                page = browser.post(location, form, allow_redirects=False, timeout=60)
            location = urljoin(location, page.headers["Location"])
    return location


def tokens(url, **form):
    return requests.post(f"{url}/token", form, auth=("app", "client-secret"), timeout=60).json()


@pytest.mark.parametrize(("name", "role"), [("ann", "tenant_user"), ("bob", None)])
def test_the_console_follows_the_groups(name, role):
    browser = Client()
    browser.get(sign_in(browser.get("/ui/login/oidc/source/sso/")["Location"], name))
    assert role_of(browser) == role


def test_an_id_token_gives_a_person_their_folder(site, url, bucket):
    asked = {"client_id": "app", "response_type": "code", "scope": "openid profile"}
    back = sign_in(f"{url}/auth?{urlencode(asked | {'redirect_uri': CALLBACK})}", "ann")
    code = parse_qs(urlsplit(back).query)["code"]
    got = tokens(url, grant_type="authorization_code", code=code, redirect_uri=CALLBACK)
    given = {"WebIdentityToken": got["id_token"], "WebIdentityAccessToken": got["access_token"]}
    session = exchange(site, Action="AssumeRoleWithWebIdentity", **given)
    assert writable(session, bucket, "ann", "bob") == ["ann"]


def test_client_credentials_give_a_program_its_folder(site, url, operator, bucket):
    operator.patch("identity-sources/sso", {"userinfo": False}, expect=200)
    got = tokens(url, grant_type="client_credentials", resource="urn:objstore")
    session = exchange(site, Action="AssumeRoleWithClientGrants", Token=got["access_token"])
    assert writable(session, bucket, "ann", "robot") == ["robot"]
