"""A webhook server inside the test process: a function turns each review into a response.

It serves both admission and conversion webhooks:

    def deny(request):
        return {"allowed": False, "status": {"message": "not today"}}

    with serving(deny) as client_config:  # {"url": ..., "caBundle": ...}
        kube.create(WEBHOOKS, {..., "webhooks": [{"clientConfig": client_config, ...}]})

The envelope and the request's uid are filled in. It listens on loopback, so the API server has to
run on this machine.
"""

import base64
import contextlib
import datetime
import ipaddress
import json
import ssl
import tempfile
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from podling.tools.conformance.client import Json

HOST = "127.0.0.1"


@contextlib.contextmanager
def serving(answer: Callable[[Json], Json]) -> Iterator[Json]:
    """Serve `answer` as a webhook for the `with` block, and yield the `clientConfig` that reaches
    it.
    """

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["content-length"])))
            request = review.pop("request")
            review["response"] = {"uid": request["uid"], **answer(request)}
            body = json.dumps(review).encode()
            self.send_response(200)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    certificate, key = _certificate()
    with https_server(HOST, Handler, certificate + key) as port:
        yield {"url": f"https://{HOST}:{port}/", "caBundle": base64.b64encode(certificate).decode()}


@contextlib.contextmanager
def https_server(address: str, handler: type[BaseHTTPRequestHandler], pem: bytes) -> Iterator[int]:
    """Serve from a thread with the certificate and key in `pem`, and yield the port."""
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.NamedTemporaryFile() as both:
        Path(both.name).write_bytes(pem)
        trust.load_cert_chain(both.name)
    server = ThreadingHTTPServer((address, 0), handler)
    server.socket = trust.wrap_socket(
        server.socket, server_side=True, do_handshake_on_connect=False
    )
    threading.Thread(
        target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True
    ).start()
    try:
        yield server.server_port
    finally:
        server.shutdown()
        server.server_close()


def _certificate() -> tuple[bytes, bytes]:
    """Return a self-signed certificate and its key, both as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, HOST)])
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    certificate = (
        x509.CertificateBuilder(
            name, name, key.public_key(), x509.random_serial_number(), now - day, now + day
        )
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(HOST))]),
            critical=False,
        )
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    return (
        certificate.public_bytes(pem),
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
    )
