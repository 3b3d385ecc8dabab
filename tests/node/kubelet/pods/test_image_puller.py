"""From a pod's `imagePullSecrets` to a registry that wants a password."""

import json

import pytest

from podling.kube import kinds
from podling.node.cripb import api_pb2 as cri
from podling.node.images import references
from podling.node.images.logins import Credentials
from tests import abilities
from tests.node.images.made_images import image, programs
from tests.node.images.registry import serving
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import Node, phase_is
from tests.node.kubelet.virtual_node import UNAVAILABLE, on_virtual_node


@pytest.mark.ci
@abilities.needs(abilities.CONTAINERS)
async def test_a_private_image_is_pulled_with_the_secret_that_fits(real: Node) -> None:
    async with serving() as registry:
        registry.user = "ann:secret"
        name = registry.push("shop:1", image([programs("true")], Cmd=["true"]))
        for password in ("guess", "secret"):
            auths = {registry.address: {"username": "ann", "password": password}}
            secret = {
                "metadata": {"name": password},
                "type": "kubernetes.io/dockerconfigjson",
                "stringData": {".dockerconfigjson": json.dumps({"auths": auths})},
            }
            await real.client.create(kinds.SECRET, secret, "default")
        spec = container_spec(image=name, imagePullPolicy="Always")
        secrets = [{"name": each} for each in ("absent", "guess", "secret")]
        await real.create(pod(container=spec, restartPolicy="Never", imagePullSecrets=secrets))
        await real.until_pod(phase_is("Succeeded"), "the image to run")
        await real.create(pod(name="other", container=spec, imagePullSecrets=secrets[:2]))
        await real.until_pod(lambda p: "pull access denied" in str(p), "a refusal", "other")
        # It would go on pulling, and a registry leaks a connection that arrives while it closes.
        await real.client.delete(kinds.POD, "other", "default")
        await real.until_gone("other")
        cached = spec | {"imagePullPolicy": "Never"}
        await real.create(pod(name="stranger", container=cached))
        await real.until_pod(lambda p: "ErrImageNeverPull" in str(p), "a refusal", "stranger")
        await real.create(
            pod(name="own", container=cached, restartPolicy="Never", imagePullSecrets=secrets)
        )
        await real.until_pod(phase_is("Succeeded"), "the cached image to run", "own")


@on_virtual_node
async def test_logins_are_tried_in_order_and_a_stored_image_needs_one_that_pulled_it(node) -> None:
    name = "example.com/a:1"

    async def runs(users: str, policy: str) -> bool:
        secrets = [{"name": user} for user in users]
        await node.run(
            pod(name=users, image=name, imagePullPolicy=policy, imagePullSecrets=secrets), 0.1
        )
        return bool(node.runtime.running(users))

    for user in "abcd":
        config = json.dumps({"example.com": {"username": user, "password": "p"}})
        await node.create(kinds.SECRET, user, stringData={".dockercfg": config})
    mark = Credentials("c", "p").fingerprint(references.parse(name))
    stored = {"spec": {"annotations": {"podling.io/pulled-with": f"other,{mark}"}}}
    node.wire.answers["ImageStatus"] = cri.ImageStatusResponse(image=stored)
    node.wire.answers["PullImage"] = lambda r: None if r.auth.username == "c" else UNAVAILABLE
    assert await runs("xaybcd", "Always")
    assert await runs("ac", "IfNotPresent")
    assert not await runs("da", "IfNotPresent")
    assert [each.auth.username for each in node.wire.requests("PullImage")] == list("abcda")
    assert await node.events("FailedToRetrieveImagePullSecret") == [
        "Warning FailedToRetrieveImagePullSecret spec.containers{app}: "
        "Unable to retrieve some image pull secrets (x, y)"
    ]


@on_virtual_node
async def test_events_say_how_long_a_pull_took_and_which_program_runs_instead(node) -> None:
    node.wire.answers["ImageStatus"] = cri.ImageStatusResponse()
    node.wire.delays["PullImage"] = 2
    assert (await node.run(pod()))["phase"] == "Running"
    assert "in 2000ms" in (await node.events("Pulled"))[0]
    notes = {"podling.io/runs-on-node": "R", "podling.io/stand-in": "P"}
    node.wire.answers["ImageStatus"] = cri.ImageStatusResponse(
        image={"spec": {"annotations": notes}}
    )
    await node.run(pod(name="other"), 0.1)
    assert (await node.events("ImageNotPulled"))[0].endswith("so P runs on this node: R")
