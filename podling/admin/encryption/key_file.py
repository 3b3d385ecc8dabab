"""This machine's `pki/encryption.yaml`. Its replicas follow it without a restart."""

import socket

from podling.cluster import cluster_file
from podling.cluster.layout import Layout
from podling.cluster.private_files import locked, write_private
from podling.cluster.roster import MachineError, TryAgain
from podling.controlplane.apiserver.encryption import configuration
from podling.launcher import outdated

CONNECT_SECONDS = 2.0


class KeyFile:
    """Its methods raise TryAgain while a replica here runs an older version, and MachineError."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def read(self) -> str:
        """Return the file's text, or "" if Secrets were never encrypted."""
        cluster = cluster_file.load(self._layout.cluster_file)
        old = outdated.find(self._layout, cluster)
        if any(replica.name in old.restart for replica in cluster.replicas):
            raise TryAgain(f"it runs Podling {old.version}; run `podling upgrade` there")
        return self._layout.encryption.read_text() if self._layout.encryption.exists() else ""

    def replace(self, expected: str, text: str) -> None:
        """Write the file durably, unless another rotation has changed it."""
        for provider in configuration.parse(text).providers("secrets"):
            if provider.kms and provider.kms.name not in expected:
                _check_plugin(provider.kms.endpoint)
        with locked(self._layout.busy("encryption")):
            if self.read() not in (expected, text):
                raise MachineError("another rotation has changed the keys; wait for it to finish")
            write_private(self._layout.encryption, text, durable=True)


def _check_plugin(endpoint: str) -> None:
    path = endpoint.removeprefix("unix://")
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(CONNECT_SECONDS)
        try:
            probe.connect(f"\0{path[2:]}" if path.startswith("/@") else path)
        except OSError as error:
            raise MachineError(f"no KMS plugin listens at {endpoint}: {error}") from None
