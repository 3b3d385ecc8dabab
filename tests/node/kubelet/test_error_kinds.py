"""A step that can fail in several ways deals with each of them."""

import asyncio
import base64
import json
import os
from dataclasses import replace
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import (
    pull_secrets,
)
from podling.node.kubelet.containers.references import (
    Reference,
    Sources,
)
from podling.node.kubelet.housekeeping.image_gc import ImageCollector, ImagePolicy
from podling.node.kubelet.housekeeping.log_rotation import LogPolicy, LogRotation
from podling.node.kubelet.planning.eviction_thresholds import EvictionPolicy
from podling.node.kubelet.pods import static_pods
from podling.node.kubelet.server.token_access import TokenAccess
from podling.node.kubelet.volumes.pod_tokens import PodTokens
from tests.node.kubelet.builders import (
    UID,
    container_spec,
    pod,
    running,
)
from tests.node.kubelet.housekeeping.chores import run_for, runtime_with
from tests.node.kubelet.registration.api_tap import Tap
from tests.node.kubelet.steps import (
    COMMAND,
    TOKEN,
    mounting,
)
from tests.node.kubelet.virtual_node import UNAVAILABLE, clock, now, on_virtual_node
from tests.virtual_time import in_virtual_time


def disconnect(_):
    raise TransportError("refused")


API_ERRORS = pytest.mark.parametrize("failure", [403, disconnect])


@pytest.mark.parametrize(
    ("fields", "reason", "runs"),
    [
        (mounting(secret={"secretName": "s"}), "FailedMount", []),
        ({"container": {"envFrom": [{"secretRef": {"name": "s"}}]}}, "Failed", []),
        ({"imagePullSecrets": [{"name": "s"}], "imagePullPolicy": "Always"}, "Pulled", ["app"]),
    ],
)
@on_virtual_node
async def test_a_secret_that_the_node_may_not_read_yet_delays_only_what_needs_it(
    node, fields, reason, runs
):
    tap = Tap(node.api)
    tap.answers["GET secrets/s"] = 403
    node.parts = replace(node.parts, watch_client=tap.client)
    await node.create(kinds.SECRET, "s")
    await node.run(pod(**fields), 0.5)
    assert await node.events(reason)
    assert node.runtime.running("web") == runs
    tap.answers.clear()
    assert (await node.status(2))["phase"] == "Running"


@on_virtual_node
async def test_a_pod_waits_for_a_runtime_class_that_is_missing(node):
    await node.start()
    await node.api.store(kinds.POD, pod(runtimeClassName="c"))
    await asyncio.sleep(0.5)
    assert "not found" in (await node.events("FailedCreatePodSandBox"))[0]
    await node.create(kinds.RUNTIME_CLASS, "c", handler="h")
    await asyncio.sleep(2)
    assert node.runtime.running("web") == ["app"]


@on_virtual_node
async def test_a_pod_is_not_rejected_by_the_copy_of_a_node_that_is_gone(node):
    await node.start()
    node.api.watch_delay = lambda: 1
    await node.run(pod(nodeSelector={"a": "b"}), 0.5)
    await node.client.delete(kinds.NODE, "node-1")
    assert (await node.status(1))["phase"] == "Pending"


@pytest.mark.parametrize(
    ("path", "reason"),
    [
        ("logs/containers", "FailedCreatePodSandBox"),
        (f"kubelet/pods/{UID}/containers", "Failed"),
        (f"kubelet/pods/{UID}/volumes", "FailedMount"),
    ],
)
@on_virtual_node
async def test_a_directory_that_cannot_be_made_is_reported_and_tried_again(node, path, reason):
    await node.start()
    obstacle = node.directory / path
    obstacle.parent.mkdir(parents=True, exist_ok=True)
    obstacle.touch()
    await node.api.store(
        kinds.POD, pod(container={"terminationMessagePath": "/m"}, **mounting(emptyDir={}))
    )
    await asyncio.sleep(0.5)
    assert await node.events(reason)
    obstacle.unlink()
    await asyncio.sleep(2)
    assert node.runtime.running("web") == ["app"]


@pytest.mark.parametrize(("method", "done"), [("CreateContainer", 0), ("StartContainer", 1)])
@on_virtual_node
async def test_a_step_that_has_failed_is_not_announced_and_no_hook_follows(node, method, done):
    node.wire.answers[method] = UNAVAILABLE
    await node.run(pod(lifecycle={"postStart": COMMAND}), 0.5)
    assert len(await node.events("Created", "Started")) == done
    assert not node.wire.times("ExecSync")


@on_virtual_node
async def test_a_resize_goes_on_after_one_container_and_the_status_have_failed(node):
    def sized(cpu):
        return [container_spec(name, resources={"requests": {"cpu": cpu}}) for name in "ab"]

    await node.run(pod(containers=sized("1")))
    node.wire.answers |= dict.fromkeys(
        ("UpdateContainerResources", "PodSandboxStatus"), UNAVAILABLE
    )
    await node.client.patch(
        kinds.POD, "web", {"spec": {"containers": sized("2")}}, "default", subresource="resize"
    )
    await asyncio.sleep(1)
    assert await node.events("ResizeError") == [
        'Warning ResizeError: container "a": broken; container "b": broken'
    ]


@on_virtual_node
async def test_evictions_go_on_after_a_disk_could_not_be_measured(node, monkeypatch):
    def fail(_):
        raise OSError("broken")

    await node.start(eviction=EvictionPolicy({"memory.available": "7Ei"}))
    with monkeypatch.context() as kernel:
        kernel.setattr(os, "statvfs", fail)
        await asyncio.sleep(15)
    await asyncio.sleep(10)
    events = (await node.client.list(kinds.EVENT)).items
    assert [each["count"] for each in events if each["reason"] == "EvictionThresholdMet"] == [2]


@in_virtual_time
async def test_a_missing_image_directory_is_reported_in_each_round(tmp_path):
    wire, client, cache = runtime_with()
    wire.answers["ImageFsInfo"] = cri.ImageFsInfoResponse(
        image_filesystems=[{"fs_id": {"mountpoint": f"{tmp_path}/none"}}]
    )
    reasons = []
    await run_for(
        601, ImageCollector(ImagePolicy(), client, cache).run(lambda why, _: reasons.append(why))
    )
    assert reasons == ["ImageGCFailed"] * 2


@in_virtual_time
async def test_a_log_that_cannot_be_examined_does_not_keep_the_next_from_its_rotation(tmp_path):
    log = tmp_path / "log"
    log.write_text("full")
    wire, client, cache = runtime_with(
        running("a", log_path=f"{log}/below"), running(log_path=str(log))
    )
    wire.answers["ReopenContainerLog"] = cri.ReopenContainerLogResponse()
    await run_for(15, LogRotation(LogPolicy(max_size=1), client, cache, clock).run())
    assert not log.exists()


@API_ERRORS
@in_virtual_time
async def test_a_token_whose_renewal_fails_is_kept_unless_it_expires_meanwhile(failure):
    tap = Tap()
    tap.answers["POST"] = {"status": {"token": "t", "expirationTimestamp": "2026-01-01T00:10:00Z"}}
    tokens = PodTokens(tap.client, clock, Random(1), asyncio.Semaphore())
    owner = pod(**mounting(projected=TOKEN))
    first = await tokens.read(owner)
    tap.answers["POST"] = failure
    await asyncio.sleep(500)
    assert await tokens.read(owner) == first
    await asyncio.sleep(599 - now())
    tap.delay = 2
    with pytest.raises(Exception, match="refused"):
        await tokens.read(owner)


@API_ERRORS
@pytest.mark.parametrize("review", ["tokenreviews", "subjectaccessreviews"])
@in_virtual_time
async def test_a_review_that_has_failed_opens_nothing_and_is_not_remembered(failure, review):
    tap = Tap()
    access = TokenAccess(tap.client, "n")
    allowed = {"POST": {"status": {"authenticated": True, "user": {}, "allowed": True}}}
    for _ in range(2):
        tap.answers = {f"POST {review}": failure} | allowed
        assert await access.check("t", "/pods") == 503
        tap.answers = allowed
        assert await access.check("t", "/pods") == 200
        await asyncio.sleep(31)


@pytest.mark.parametrize(
    "content", [base64.b64encode(b"{").decode(), base64.b64encode(b"{}").decode(), "a"]
)
def test_a_garbled_pull_secret_is_skipped(content):
    sources = Sources({("Secret", "s"): {"data": {".dockerconfigjson": content}}})
    assert pull_secrets.credentials("a", [Reference("Secret", "s")], sources) == []


@pytest.mark.parametrize(
    "fields",
    [
        mounting(projected=TOKEN),
        mounting(persistentVolumeClaim={"claimName": "c"}),
        {"initContainers": [container_spec("setup", envFrom=[{"secretRef": {"name": "s"}}])]},
    ],
)
def test_a_static_pod_may_refer_to_the_api_in_no_way(fields):
    with pytest.raises(ValueError, match="may not reference"):
        static_pods.parse(json.dumps(pod(**fields)).encode(), "n")
