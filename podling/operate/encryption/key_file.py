"""This machine's `pki/encryption.yaml`. Its replicas follow it without a restart."""

from typing import Any

import grpc

from podling.aiokit.system import ids
from podling.cluster.identity import secret_keys
from podling.cluster.identity.secret_keys import KEY_BYTES
from podling.cluster.layout import Layout
from podling.cluster.machines.roster import MachineError, TryAgain
from podling.cluster.private_files import locked
from podling.cluster.state import cluster_file
from podling.controlplane.apiserver.encryption import configuration
from podling.controlplane.apiserver.encryption.configuration import Kms
from podling.controlplane.kmspb import kms_pb2
from podling.controlplane.kmspb.kms_pb2_grpc import KeyManagementServiceStub
from podling.launcher import outdated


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
        if problem := secret_keys.problem(self._layout):
            raise MachineError(problem)
        return self._layout.encryption.read_text() if self._layout.encryption.exists() else ""

    def replace(self, expected: str, text: str) -> None:
        """Write the file durably, unless another rotation has changed it."""
        for provider in configuration.parse(text).providers("secrets"):
            if provider.kms and provider.kms.name not in expected:
                _check_plugin(provider.kms)
        with locked(self._layout.busy("encryption")):
            if self.read() not in (expected, text):
                raise MachineError("another rotation has changed the keys; wait for it to finish")
            secret_keys.save(self._layout, text)


def _check_plugin(kms: Kms) -> None:
    """Try a plugin before any replica depends on it."""
    seed, seconds = ids.random_bytes(KEY_BYTES), kms.seconds
    try:
        with grpc.insecure_channel(kms.target, [("grpc.use_local_subchannel_pool", 1)]) as channel:
            plugin: Any = KeyManagementServiceStub(channel)  # type: ignore[arg-type]
            health = plugin.Status(kms_pb2.StatusRequest(), timeout=seconds).healthz
            wrapped = plugin.Encrypt(kms_pb2.EncryptRequest(plaintext=seed), timeout=seconds)
            request = kms_pb2.DecryptRequest(
                ciphertext=wrapped.ciphertext,
                key_id=wrapped.key_id,
                annotations=wrapped.annotations,
            )
            if health == "ok" and plugin.Decrypt(request, timeout=seconds).plaintext == seed:
                return
        reason = "it does not decrypt what it encrypted" if health == "ok" else health
    except grpc.RpcError as error:
        reason = error.details()
    raise MachineError(f"the KMS plugin at {kms.endpoint} does not work: {reason}")
