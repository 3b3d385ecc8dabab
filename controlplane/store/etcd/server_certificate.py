"""The TLS certificate of a listener for clients, and the client certificates that it requires."""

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
        """Return a TLS context for listeners that use the standard library. Raises OSError."""
        return serving_context(self.certificate, self.key, self.client_ca, ssl.CERT_REQUIRED)


class CertificateFiles:
    """Detects changed certificate files, so that a renewed certificate needs no restart.

    It is called for every new connection, from any thread.
    """

    def __init__(self, tls: ServerCertificate) -> None:
        self._tls = tls
        self._seen = self._stamps()

    def renewed(self) -> bool:
        """Whether the files have changed, and are now complete and match each other."""
        try:
            stamps = self._stamps()
            if stamps == self._seen:
                return False
            self._tls.context()
        except OSError:
            # The files are only partly written. Keep the old certificate until they are complete.
            return False
        self._seen = stamps
        return True

    def _stamps(self) -> list[tuple[int, int]]:
        paths = (self._tls.certificate, self._tls.key, self._tls.client_ca)
        found = [path.stat() for path in paths if path is not None]
        return [(each.st_mtime_ns, each.st_ino) for each in found]


def renewing_context(tls: ServerCertificate) -> ssl.SSLContext:
    """Return a TLS context that uses the newest certificate files for each connection. Raises
    OSError.
    """
    files, first = CertificateFiles(tls), tls.context()
    newest = first

    def choose(connection: ssl.SSLObject, _name: str | None, _context: ssl.SSLContext) -> None:
        nonlocal newest
        if files.renewed():
            newest = tls.context()
        if newest is not first:
            connection.context = newest

    first.sni_callback = choose
    return first
