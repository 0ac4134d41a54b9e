"""An identity provider with OpenID Connect for librdkafka's tests of OAUTHBEARER.

usage: identity-provider.py DIR

DIR contains the RSA key token.key, which signs the tokens, and the certificate broker-1.crt of the server
with its key. Prints the URL of the issuer and the URL of the endpoints for clients: URL/token, URL/expired
and URL/malformed. Ends when its standard input is closed.

All tokens are for the user `suite`. The endpoints check only what the tests change: the scope, the
algorithm of an assertion, and the parameters of a request to Azure's metadata service.
"""

import base64
import json
import ssl
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

DIRECTORY = sys.argv[1]
TOKEN_SECONDS = 60
AZURE_PARAMETERS = {"api-version", "resource", "client_id"}


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def algorithm(jwt):
    return json.loads(base64.urlsafe_b64decode(jwt.partition(".")[0] + "=="))["alg"]


def openssl(*arguments, message=None):
    return subprocess.run(["openssl", *arguments], input=message, check=True, stdout=subprocess.PIPE).stdout


def public_key():
    modulus = openssl("rsa", "-in", f"{DIRECTORY}/token.key", "-noout", "-modulus").decode().strip()
    modulus = bytes.fromhex(modulus.partition("=")[2])
    return {"kty": "RSA", "kid": "suite", "n": base64url(modulus), "e": "AQAB"}


def token(issuer, expires_in):
    now = int(time.time())
    claims = {"iss": issuer, "aud": "dmq", "sub": "suite", "iat": now - 3600, "exp": now + expires_in}
    header = {"alg": "RS256", "kid": "suite", "typ": "JWT"}
    signed = ".".join(base64url(json.dumps(part).encode()) for part in (header, claims))
    signature = openssl("dgst", "-sha256", "-sign", f"{DIRECTORY}/token.key", message=signed.encode())
    return f"{signed}.{base64url(signature)}"


class JsonHandler(BaseHTTPRequestHandler):
    """Responds with JSON."""

    protocol_version = "HTTP/1.1"

    def respond(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)


class IssuerHandler(JsonHandler):
    """Serves the public key to the cluster."""

    def do_GET(self):
        issuer = self.server.url
        documents = {
            "/.well-known/openid-configuration": {"issuer": issuer, "jwks_uri": f"{issuer}/keys"},
            "/keys": {"keys": [self.server.key]},
        }
        if self.path in documents:
            self.respond(200, documents[self.path])
        else:
            self.respond(404, {"error": "not_found"})


class TokenHandler(JsonHandler):
    """Issues tokens to clients."""

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        # The key of the clients is an RSA key.
        has_other_algorithm = any(algorithm(assertion) != "RS256" for assertion in form.get("assertion", []))
        self.issue(form.get("scope") != ["invalid_scope"] and not has_other_algorithm)

    def do_GET(self):
        self.issue(AZURE_PARAMETERS <= parse_qs(urlsplit(self.path).query).keys())

    def issue(self, is_valid):
        issuer = self.server.issuer
        tokens = {
            "/token": lambda: token(issuer, TOKEN_SECONDS),
            "/expired": lambda: token(issuer, -TOKEN_SECONDS),
            "/malformed": lambda: "malformed",
        }
        path = urlsplit(self.path).path
        if is_valid and path in tokens:
            self.respond(200, {"access_token": tokens[path](), "token_type": "Bearer"})
        else:
            self.respond(400, {"error": "invalid_request"})


def start(handler, scheme):
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    server.url = f"{scheme}://localhost:{server.server_port}"
    return server


issuer_server = start(IssuerHandler, "https")
issuer_server.key = public_key()
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{DIRECTORY}/broker-1.crt", f"{DIRECTORY}/broker-1.key")
issuer_server.socket = context.wrap_socket(issuer_server.socket, server_side=True)
token_server = start(TokenHandler, "http")
token_server.issuer = issuer_server.url
for server in issuer_server, token_server:
    threading.Thread(target=server.serve_forever, daemon=True).start()
print(issuer_server.url, token_server.url, flush=True)
sys.stdin.read()
