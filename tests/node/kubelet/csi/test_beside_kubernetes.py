"""The kubelet under a real kube-apiserver, with the real attach and detach controller."""

import contextlib
import ssl

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.kube.objects import csi_volumes
from tests import referee
from tests.csi.attacher import Attacher
from tests.node.kubelet import node_harness
from tests.node.kubelet.csi.storage_node import (
    DRIVER,
    PUBLISH,
    QUICK,
    STAGE,
    UNPUBLISH,
    UNSTAGE,
    StorageNode,
)

pytestmark = [
    pytest.mark.ci_root,
    pytest.mark.timeout(400),
    pytest.mark.skipif(not referee.PROGRAMS, reason=f"${referee.VARIABLE} is not set"),
]

FLAGS = ("--disable-admission-plugins=ServiceAccount", "--enable-admission-plugins=NodeRestriction")
ATTACH, DETACH = "ControllerPublishVolume", "ControllerUnpublishVolume"


@pytest.fixture
def server(tmp_path):
    """The URL of the API server, on which kube-controller-manager attaches volumes."""
    with (
        referee.running_referee(tmp_path, *FLAGS) as real,
        real.running_controllers("--controllers=attachdetach"),
    ):
        yield f"https://{real.host}:{real.port}"


@pytest.fixture
async def node(server, certificates, tmp_path):
    """A node whose kubelet has only a node's permissions."""
    async with contextlib.AsyncExitStack() as stack:

        def connect(user):
            tls = ssl.create_default_context(cafile=tmp_path / "ca.crt")
            tls.load_cert_chain(tmp_path / f"{user}.crt", tmp_path / f"{user}.key")
            transport = HttpTransport([server], tls)
            stack.push_async_callback(transport.close)
            return transport

        kubelet, admin = connect("kubelet"), connect("admin")
        made = await stack.enter_async_context(node_harness.node(certificates, csi=QUICK))
        made.api, made.client = kubelet, Client(admin, user_agent="test")
        await made.ready()
        yield StorageNode(made)


async def test_kubernetes_attaches_a_volume_and_detaches_it_only_once_it_is_unstaged(node):
    async def attached():
        found = (await node.client.list(kinds.VOLUME_ATTACHMENT)).items
        return [each["spec"]["source"]["persistentVolumeName"] for each in found]

    spec = {"metadata": {"name": DRIVER}, "spec": {"attachRequired": True}}
    await node.client.create(kinds.CSI_DRIVER, spec)
    async with (
        node.driver(attach=True) as driver,
        Attacher(node.client, DRIVER, driver.storage),
    ):
        await node.claim(csi={"nodeStageSecretRef": await node.secret("stage", key=b"value")})
        await node.run()
        assert await node.in_use() == [csi_volumes.unique_name(DRIVER, "data")]

        await node.claim("other")
        await node.run("other", {"persistentVolumeClaim": {"claimName": "other"}})
        driver.hang(UNSTAGE, "data")
        await node.delete(grace_period_seconds=0)
        await node.until(lambda: driver.requests(UNSTAGE), "the call that hangs")
        # Detaching the other volume shows that the controller has seen both deletions.
        await node.remove("other")
        await node.until_equal(attached, ["pv-data"])

        driver.release()
        await node.until_equal(attached, [])
        calls = [each[1] for each in driver.storage.history() if each[2:] == ("data", "OK")]
        assert list(dict.fromkeys(calls)) == [ATTACH, STAGE, PUBLISH, UNPUBLISH, UNSTAGE, DETACH]
        assert driver.violations == []
        await node.until_clean()
