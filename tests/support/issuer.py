"""An OIDC issuer on loopback that logs in whoever `subject` names."""

import json
import threading
import time
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode, urlsplit

from authlib.oauth2.rfc7636 import create_s256_code_challenge
from joserfc import jwt
from joserfc.jwk import ECKey


def new_key(name):
    return ECKey.generate_key("P-256", {"kid": name})


class Issuer(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/realm"
        self.name = self.url.removeprefix("http://")
        self.key = new_key("first")
        self.subject = "person-1"
        # These replace the claims of log-ins, and the entries of the metadata.
        self.claims, self.metadata, self.userinfo = {}, {}, {}
        self.paths, self.grants = [], {}

    def token(self, key=None, header=(), **claims):
        usual = {"iss": self.url, "sub": self.subject, "aud": "app", "exp": int(time.time()) + 600}
        usual["iat"] = time.time()
        key = key or self.key
        return jwt.encode({"alg": "ES256", "kid": key.kid, **dict(header)}, usual | claims, key)


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        issuer, target = self.server, urlsplit(self.path)
        issuer.paths.append(target.path)
        if target.path == "/realm/auth":
            asked = dict(parse_qsl(target.query))
            issuer.grants[code := f"code-{len(issuer.paths)}"] = asked
            back = f"{asked['redirect_uri']}?{urlencode({'code': code, 'state': asked['state']})}"
            self.answer(302, {}, back)
        elif target.path == "/realm/userinfo":
            self.answer(200, {"sub": issuer.subject} | issuer.userinfo)
        elif target.path == "/realm/keys":
            self.answer(200, {"keys": [issuer.key.as_dict(private=False)]})
        else:
            paths = {
                "jwks_uri": "keys",
                "authorization_endpoint": "auth",
                "token_endpoint": "token",
                "userinfo_endpoint": "userinfo",
            }
            urls = {name: f"{issuer.url}/{path}" for name, path in paths.items()}
            self.answer(200, {"issuer": issuer.url} | urls | issuer.metadata)

    def do_POST(self):
        given = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        asked = self.server.grants.pop(given["code"], {})
        if asked.get("code_challenge") != create_s256_code_challenge(given["code_verifier"]):
            return self.answer(400, {"error": "invalid_grant"})
        claims = {"aud": asked["client_id"], "nonce": asked["nonce"]} | self.server.claims
        token = {"access_token": "unused", "token_type": "Bearer"}
        return self.answer(200, token | {"id_token": self.server.token(**claims)})

    def answer(self, status, document, location=None):
        self.send_response(status)
        if location:
            self.send_header("Location", location)
        self.end_headers()
        self.wfile.write(json.dumps(document).encode())

    def log_message(self, *_):
        pass


@contextmanager
def running_issuer():
    with Issuer() as issuer:
        threading.Thread(target=issuer.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield issuer
        finally:
            issuer.shutdown()
