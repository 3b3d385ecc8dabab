"""The TLS certificate of a listener for clients, and the client certificates that it requires."""

import contextlib
import ssl
from dataclasses import dataclass
from pathlib import Path

from podling.aiokit.tls_contexts import serving_context


@dataclass(frozen=True, slots=True)
class ServerCertificate:
    """The paths of a server's certificate, its key and its client CA, all in PEM."""

    certificate: Path
    key: Path
    client_ca: Path | None
    """The CA that must have signed clients' certificates; None if clients need none."""
    names_users: bool = True
    """Whether a client's certificate also identifies it as a user (etcd: --client-cert-auth)."""

    def context(self) -> ssl.SSLContext:
        """Return a TLS context. Raises OSError."""
        return serving_context(self.certificate, self.key, self.client_ca, ssl.CERT_REQUIRED)


class CertificateFiles:
    """Reloads changed certificate files, so that a renewed certificate needs no restart."""

    def __init__(self, tls: ServerCertificate, protocol: str) -> None:
        """`protocol` is what the server offers by ALPN. Raises OSError."""
        self._tls = tls
        self._protocol = protocol
        self._seen = self._stamps()
        self._context = self._load()

    def newest(self) -> ssl.SSLContext:
        """Return the context for a new connection."""
        # While the files are only partly written, the old certificate stays in use.
        with contextlib.suppress(OSError):
            if (stamps := self._stamps()) != self._seen:
                self._context = self._load()
                self._seen = stamps
        return self._context

    def _load(self) -> ssl.SSLContext:
        context = self._tls.context()
        context.set_alpn_protocols([self._protocol])
        return context

    def _stamps(self) -> list[tuple[int, int]]:
        paths = (self._tls.certificate, self._tls.key, self._tls.client_ca)
        found = [path.stat() for path in paths if path is not None]
        return [(each.st_mtime_ns, each.st_ino) for each in found]


def renewing_context(tls: ServerCertificate) -> ssl.SSLContext:
    """Return a TLS context that uses the newest certificate files for each connection. Raises
    OSError.
    """
    files = CertificateFiles(tls, "http/1.1")
    first = files.newest()

    def choose(connection: ssl.SSLObject, _name: str | None, _context: ssl.SSLContext) -> None:
        if (newest := files.newest()) is not first:
            connection.context = newest

    first.sni_callback = choose
    return first
