"""Pods and objects that share a name, across namespaces or over time, are kept apart."""

import asyncio
import json
from random import Random

import pytest

from podling.kube import kinds
from podling.node.kubelet.containers import (
    container_config,
    pod_dns,
)
from podling.node.kubelet.containers.references import (
    MissingReferenceError,
    VolumeError,
)
from podling.node.kubelet.planning.pod_view import Halt
from podling.node.kubelet.volumes.claimed_volumes import ClaimedVolumes
from podling.node.kubelet.volumes.pod_certificates import PodCertificates
from tests.node.kubelet.builders import (
    pod,
)
from tests.node.kubelet.registration.api_tap import Tap
from tests.node.kubelet.steps import (
    TOKEN,
    crash,
    key_file,
    mounting,
    served,
)
from tests.node.kubelet.virtual_node import clock, on_virtual_node
from tests.virtual_time import in_virtual_time

SPACES = "default", "kube-system"


async def twins(node, **fields):
    """Run a pod `web` in each namespace, and return their UIDs."""
    await node.start()
    uids = []
    for space in SPACES:
        made = await node.client.create(kinds.POD, pod(namespace=space, uid="", **fields))
        uids.append(made["metadata"]["uid"])
        await asyncio.sleep(2)
    return uids


async def create(node, kind, space, **fields):
    return await node.client.create(kind, {"metadata": {"name": "c"}, **fields}, space)


@on_virtual_node
async def test_each_pod_has_its_own_status_logs_and_end(node):
    api = served(node)
    uids = await twins(node)
    found = (await node.client.list(kinds.POD)).items
    assert [each["status"]["podIP"] for each in found] == ["10.1.0.2", "10.1.0.3"]
    for space, uid in zip(SPACES, uids, strict=True):
        log = api.logs.find(space, "web", "app", previous=False).container.log_path
        assert log == f"{node.directory}/logs/pods/{space}_web_{uid}/app/0.log"
    assert node.kubelet.halt.remaining(Halt()) == {f"{space}/web": 30 for space in SPACES}
    await node.client.delete(kinds.POD, "web", SPACES[1])
    await asyncio.sleep(2)
    assert (await node.client.list(kinds.POD)).items == found[:1]
    assert list(node.runtime.sandboxes) == ["sandbox-1"]


@on_virtual_node
async def test_variables_come_from_the_objects_and_services_of_the_pod_s_namespace(node):
    for port, space in enumerate(SPACES, 1):
        await create(node, kinds.CONFIG_MAP, space, data={"MAP": space})
        await create(node, kinds.SECRET, space, stringData={"SECRET": space})
        await create(node, kinds.SERVICE, space, spec={"ports": [{"port": port}]})
    service = {
        "metadata": {"name": "kubernetes", "namespace": "default"},
        "spec": {"clusterIP": "10.0.0.1"},
    }
    if len((await node.client.list(kinds.SERVICE)).items) == 2:
        await node.api.store(kinds.SERVICE, service)
    await twins(
        node, container={"envFrom": [{"configMapRef": {"name": "c"}}, {"secretRef": {"name": "c"}}]}
    )
    for port, space, request in zip(
        "12", SPACES, node.wire.requests("CreateContainer"), strict=True
    ):
        found = {each.key: each.value.decode() for each in request.config.envs}
        assert [found[key] for key in ("MAP", "SECRET", "C_SERVICE_PORT")] == [space, space, port]
        assert "KUBERNETES_SERVICE_HOST" in found


@on_virtual_node
async def test_a_volume_follows_the_secret_of_its_pod_s_namespace(node):
    uids = await twins(node, **mounting(secret={"secretName": "c", "optional": True}))
    for space in SPACES:
        await create(node, kinds.SECRET, space, stringData={"k": space})
        await asyncio.sleep(1)
    assert tuple(key_file(node, uid).read_text() for uid in uids) == SPACES


@pytest.mark.ci
@on_virtual_node
async def test_a_pod_does_not_pull_with_the_secret_of_another_namespace(node):
    config = json.dumps({"example.com": {"username": "ann", "password": "p"}})
    await create(node, kinds.SECRET, SPACES[1], stringData={".dockercfg": config})
    await twins(node, image="example.com/a", imagePullSecrets=[{"name": "c"}])
    assert [each.auth.username for each in node.wire.requests("PullImage")] == ["", "ann"]
    events = (await node.client.list(kinds.EVENT)).items
    assert [e["metadata"]["namespace"] for e in events if e["type"] == "Warning"] == ["default"]


@on_virtual_node
async def test_each_pod_has_a_token_of_its_own_account(node):
    for space in SPACES:
        await create(node, kinds.SERVICE_ACCOUNT, space)
    uids = await twins(node, serviceAccountName="c", **mounting(projected=TOKEN))
    for space, uid in zip(SPACES, uids, strict=True):
        spec = {"token": key_file(node, uid).read_text()}
        review = await node.client.create(kinds.TOKEN_REVIEW, {"spec": spec})
        assert review["status"]["user"]["username"] == f"system:serviceaccount:{space}:c"


@pytest.mark.ci
@on_virtual_node
async def test_a_pod_that_was_replaced_while_the_kubelet_was_away_hands_nothing_on(node):
    wanted = pod(uid="", host_port=80, requests={"cpu": "3"}, **mounting(emptyDir={}))
    await node.run(wanted)
    key_file(node).touch()
    await crash(node)
    await node.stop()
    await node.delete(0, grace_period_seconds=0)
    uid = (await node.client.create(kinds.POD, wanted))["metadata"]["uid"]
    await node.start()
    (status,) = (await node.status(5))["containerStatuses"]
    assert (status["ready"], status["restartCount"], status["lastState"]) == (True, 0, {})
    assert [each.config.metadata.uid for each in node.runtime.sandboxes.values()] == [uid]
    assert not (key_file(node).exists() or key_file(node, uid).exists())


@pytest.mark.ci
@on_virtual_node
async def test_the_late_end_of_a_predecessor_leaves_a_pod_its_files_room_and_worker(node):
    node.runtime.stubborn.add("app")
    wanted = pod(requests={"cpu": "3"}, **mounting(emptyDir={}))
    await node.run(wanted)
    await node.delete(0.1, grace_period_seconds=0)
    await node.run(wanted)
    assert key_file(node).parent.is_dir()
    assert (node.directory / f"logs/pods/default_web_{node.uid}").is_dir()
    assert (await node.run(pod(name="more", requests={"cpu": "3"})))["reason"] == "OutOfcpu"
    await node.delete(grace_period_seconds=0)
    assert not node.runtime.sandboxes


def test_a_pod_s_names_have_its_namespace_and_the_cluster_s_domain():
    owner = pod(namespace="shop", subdomain="all", setHostnameAsFQDN=True)
    config = container_config.sandbox(owner, 0, "", pod_dns.DnsDefaults(("10.0.0.10",), "test"))
    assert config.hostname == "web.all.shop.svc.test"
    assert config.dns_config.searches == ["shop.svc.test", "svc.test", "test"]


@in_virtual_time
async def test_a_claim_is_looked_up_in_its_pod_s_namespace():
    tap = Tap()
    with pytest.raises(VolumeError, match="PVC shop/web-v"):
        await ClaimedVolumes(tap.client).read(
            pod(namespace="shop", **mounting(ephemeral={"volumeClaimTemplate": {}}))
        )
    assert tap.times("GET shop/persistentvolumeclaims/web-v") == [0]


@in_virtual_time
async def test_a_certificate_is_requested_in_its_pod_s_namespace():
    tap = Tap()
    tap.answers = {
        "GET shop/serviceaccounts/default": {},
        "GET nodes/n": {},
        "POST shop/podcertificaterequests": {"metadata": {"name": "r"}},
        "GET shop/podcertificaterequests/r": {"spec": {"signerName": "s"}},
    }
    sources = [{"podCertificate": {"signerName": "s", "keyType": "ED25519"}}]
    owner = pod(namespace="shop", **mounting(projected={"sources": sources}))
    with pytest.raises(MissingReferenceError, match="waits for the signer"):
        await PodCertificates(tap.client, clock, Random(1), "n").read(owner)
