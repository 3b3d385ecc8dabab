"""A real kube-apiserver and `podling apiserver` read each other's Secrets in one etcd."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests import referee
from tests.controlplane.apiserver.encryption import files
from tests.e2e.apiserver_process import ApiServerProcess
from tests.e2e.encryption import STORED, VALUE, running
from tests.etcd_process import etcd_process
from tests.ports import HOST, free_ports
from tests.waiting import wait_for

PLUGIN = """
import asyncio, sys
from tests.controlplane.apiserver.encryption.plugin import Plugin
async def main():
    async with Plugin(sys.argv[1]).running():
        await asyncio.Event().wait()
asyncio.run(main())
"""
KINDS = {
    "secrets": lambda _: files.static("aesgcm"),
    "configmaps": lambda _: files.static("aescbc"),
    "serviceaccounts": lambda _: files.static("secretbox"),
    "roles.rbac.authorization.k8s.io": files.kms,
}
CREATE = [
    ("secret", "generic", f"--from-literal=password={VALUE}"),
    ("configmap",),
    ("serviceaccount",),
    ("role", "--verb=get", "--resource=pods"),
]

pytestmark = [
    pytest.mark.ci_root,
    pytest.mark.e2e,
    pytest.mark.skipif(not referee.PROGRAMS, reason=f"${referee.VARIABLE} is not set"),
]


def real_server(folder, port, *flags):
    """It serves and signs with the keys that Podling's server generated."""
    pki = folder / "pki"
    return running(
        Path(referee.PROGRAMS, "kube-apiserver"),
        f"--secure-port={port}",
        f"--bind-address={HOST}",
        f"--advertise-address={HOST}",
        "--endpoint-reconciler-type=none",
        f"--tls-cert-file={pki}/apiserver.crt",
        f"--tls-private-key-file={pki}/apiserver.key",
        f"--client-ca-file={pki}/ca.crt",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-account-key-file={pki}/ca.crt",
        f"--service-account-signing-key-file={pki}/ca.key",
        *flags,
    )


def test_each_reads_what_the_other_wrote_with_every_provider(tmp_path_factory):
    folder, (port,) = tmp_path_factory.mktemp("e"), free_ports(1)
    endpoint = f"unix://{folder}/kms.sock"
    entries = (files.entry(make(endpoint), resources=[kind]) for kind, make in KINDS.items())
    (folder / "keys").write_text(files.text(*entries))
    real = f"--server=https://{HOST}:{port}"
    with (
        etcd_process(folder) as etcd,
        running(sys.executable, "-c", PLUGIN, folder, cwd=Path(__file__).parents[2]),
    ):
        wait_for((folder / "kms.sock").exists, 60, lambda: "the plugin")
        flags = f"--etcd-servers=http://{etcd}", f"--encryption-provider-config={folder}/keys"
        with ApiServerProcess(folder, *flags) as ours, real_server(folder, port, *flags):
            ready = ours.command(real, "get", "--raw=/readyz")
            wait_for(lambda: not subprocess.run(ready, capture_output=True).returncode, 120, str)
            for words in CREATE:
                ours.kubectl("create", *words, "ours")
                ours.kubectl(real, "create", *words, "theirs")

            get = "get", ",".join(KINDS), "ours", "theirs", "-o", "json"
            here, there = (json.loads(ours.kubectl(*at, *get))["items"] for at in ([], [real]))
            assert len(here) == 2 * len(KINDS)
            assert here == there
            assert here[1]["data"] == {"password": STORED.decode()}
            on_disk = b"".join(path.read_bytes() for path in folder.glob("etcd-*/member/wal/*"))
            for provider in (b"aesgcm:v1", b"aescbc:v1", b"secretbox:v1", b"kms:v2"):
                assert on_disk.count(b"k8s:enc:" + provider) >= 2
            assert VALUE.encode() not in on_disk and STORED not in on_disk
