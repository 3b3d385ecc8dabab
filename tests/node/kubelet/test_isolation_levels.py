"""Isolation levels as the kubelet selects, shows and checks them."""

import json

import pytest

from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.planning import sysctls
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import NODE, Node, phase_is

LEVELS = {"process": ["namespaces", "user_ids", "privileges"], "sandboxed": ["security_modules"]}


@pytest.fixture
async def leveled(ready_node: Node) -> Node:
    await ready_node.stop_kubelet()
    ready_node.runtime.capabilities = json.dumps({"levels": LEVELS})
    plain = {"metadata": {"name": "plain"}, "handler": "process"}
    await ready_node.client.create(kinds.RUNTIME_CLASS, plain)
    await ready_node.ready()
    return ready_node


async def message_of(node: Node, reason: str) -> str:
    await node.until_event(reason)
    (event,) = (e for e in (await node.client.list(kinds.EVENT)).items if e["reason"] == reason)
    return event["message"]


def level_of(found: Object) -> str:
    reasons = {each["type"]: each.get("reason") for each in found["status"]["conditions"]}
    return reasons["podling.io/Isolated"]


async def test_the_strongest_level_is_the_default_and_gets_the_whole_context(leveled: Node) -> None:
    own = {"runAsGroup": 8, "seccompProfile": {"type": "Localhost", "localhostProfile": "a.json"}}
    of_pod = {"runAsGroup": 9, "supplementalGroups": [6]}
    await leveled.create(
        pod(container={"securityContext": own}, securityContext=of_pod, hostUsers=False)
    )
    assert level_of(await leveled.until_running()) == "Sandboxed"
    node = await leveled.client.get(kinds.NODE, NODE)
    assert node["metadata"]["labels"]["podling.io/isolation"] == "sandboxed"
    context = leveled.runtime.container("web", "app").config.linux.security_context
    assert context.HasField("run_as_user")
    assert (context.run_as_group.value, context.supplemental_groups) == (8, [6])
    assert context.seccomp.localhost_ref == f"{leveled.directory}/kubelet/seccomp/a.json"
    assert context.namespace_options.pid == cri.CONTAINER
    assert context.namespace_options.userns_options.uids[0].length == 65536


@pytest.mark.ci
async def test_one_event_names_all_that_a_level_leaves_out(leveled: Node) -> None:
    spec = container_spec(securityContext={"runAsUser": 0, "privileged": True})
    await leveled.create(
        pod(containers=[spec, {**spec, "name": "b"}], runtimeClassName="plain", hostname="a")
    )
    assert level_of(await leveled.until_running()) == "Process"
    message = await message_of(leveled, "FieldsNotApplied")
    assert message.endswith('level "process": hostname, runAsUser, privileged')


async def test_no_level_prepares_the_devices_of_claims(leveled: Node) -> None:
    claims = [{"name": "gpu", "resourceClaimName": "gpu"}]
    await leveled.create(pod(resourceClaims=claims))
    assert (await message_of(leveled, "FieldsNotApplied")).endswith("resourceClaims")


async def test_a_restriction_that_cannot_be_applied_keeps_the_container_out(leveled: Node) -> None:
    spec = container_spec(securityContext={"readOnlyRootFilesystem": True})
    await leveled.create(pod(container=spec, runtimeClassName="plain"))
    assert "readOnlyRootFilesystem" in await message_of(leveled, "Failed")


@pytest.mark.ci
async def test_selinux_is_named_and_an_apparmor_annotation_refused(leveled: Node) -> None:
    confined = pod(securityContext={"seLinuxOptions": {"level": "s0"}})
    annotation = "container.apparmor.security.beta.kubernetes.io/app"
    confined["metadata"]["annotations"] = {annotation: "localhost/strict"}
    await leveled.create(confined)
    assert "seLinuxOptions" in await message_of(leveled, "FieldsNotApplied")
    assert "appArmorProfile" in await message_of(leveled, "Failed")


async def test_an_unsafe_sysctl_has_to_be_allowed(ready_node: Node) -> None:
    unsafe = pod(securityContext={"sysctls": [{"name": "kernel/msgmax", "value": "1"}]})
    await ready_node.create(unsafe)
    rejected = await ready_node.until_pod(phase_is("Failed"), "its rejection")
    assert rejected["status"]["reason"] == "SysctlForbidden"
    assert not sysctls.forbidden(unsafe, ["kernel.msg*"])
