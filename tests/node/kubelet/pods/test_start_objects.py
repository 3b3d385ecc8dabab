"""A container restarts without the API, with what its node has seen."""

import asyncio
import json

import pytest

from podling.kube import kinds
from podling.kube.client.transport import HttpResponse, TransportError
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.steps import TOKEN, crash, key_file, mounting, variables
from tests.node.kubelet.virtual_node import on_virtual_node

FROM_C = {"envFrom": [{"configMapRef": {"name": "c"}}]}
NEEDS = {
    "image": "example.com/a:1",
    "imagePullPolicy": "Always",
    "envFrom": [*FROM_C["envFrom"], {"secretRef": {"name": "absent", "optional": True}}],
    "env": [{"name": "S", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
}


def break_api(node, how):
    """Have every request be `refused`, be `hung`, or get a status code."""

    async def request(_, *, timeout):
        await asyncio.sleep(timeout if how == "hung" else 0.01)
        if isinstance(how, int):
            return HttpResponse(how, {}, b"")
        raise TransportError(how)

    node.api.request = request


def mend_api(node):
    del node.api.request


async def run_with_config_map(node, **fields):
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "old"})
    await node.run(pod(container=FROM_C, **fields))


async def change(node):
    await node.client.patch(kinds.CONFIG_MAP, "c", {"data": {"k": "new"}}, "default")


@pytest.mark.parametrize("how", ["refused", 429, 500, 503, "hung"])
@on_virtual_node
async def test_containers_restart_with_their_variables_and_logins(node, how):
    login = json.dumps({"example.com": {"username": "ann", "password": "hush"}})
    await node.create(kinds.SECRET, "login", stringData={".dockercfg": login})
    await node.create(kinds.SECRET, "s", stringData={"k": "hush"})
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "old"})
    await node.create(kinds.SERVICE, "db", spec={"ports": [{"port": 5}]})
    containers = [container_spec(name, **NEEDS) for name in "ab"]
    await node.run(pod(containers=containers, imagePullSecrets=[{"name": "login"}]))
    break_api(node, how)
    for name in "ab":
        node.runtime.exit("web", name, 1)
    await asyncio.sleep(3.5 if how == "hung" else 0.5)
    assert node.runtime.running("web") == ["a", "b"]
    assert variables(node, "b").items() >= {"k": "old", "S": "hush", "DB_SERVICE_PORT": "5"}.items()
    assert [each.auth.username for each in node.wire.requests("PullImage")] == ["ann"] * 4


@on_virtual_node
async def test_a_restart_after_the_outage_gets_current_values(node):
    await run_with_config_map(node)
    await change(node)
    break_api(node, "hung")
    await crash(node)
    await asyncio.sleep(20)
    assert (node.runtime.running("web"), variables(node)["k"]) == (["app"], "old")
    mend_api(node)
    await crash(node)
    await asyncio.sleep(10)
    assert variables(node)["k"] == "new"


@on_virtual_node
async def test_a_restart_waits_its_turn_while_the_api_answers_other_pods(node):
    await run_with_config_map(node)
    await change(node)
    node.wire.delays["ImageStatus"] = 0.5
    for name in "defghijk":
        await node.run(pod(name=name, container={"envFrom": [{"secretRef": {"name": name}}]}), 0.01)
    node.api.answer_delay = 2
    await crash(node)
    await asyncio.sleep(6)
    assert variables(node)["k"] == "new"


@pytest.mark.parametrize("is_deleted", [False, True])
@on_virtual_node
async def test_the_last_state_counts_even_if_it_was_read_for_a_volume(node, is_deleted):
    await run_with_config_map(node, **mounting(configMap={"name": "c"}))
    await (node.client.delete(kinds.CONFIG_MAP, "c", "default") if is_deleted else change(node))
    await asyncio.sleep(1)
    break_api(node, "refused")
    await crash(node)
    assert not node.runtime.running("web") if is_deleted else variables(node)["k"] == "new"


@on_virtual_node
async def test_what_the_api_forbids_is_not_taken_from_memory(node):
    await run_with_config_map(node)
    break_api(node, 403)
    await crash(node)
    assert not node.runtime.running("web")


@on_virtual_node
async def test_a_new_pod_never_gets_the_old_values_of_another(node):
    await run_with_config_map(node)
    node.wire.delays["ImageStatus"] = 1
    await node.run(pod(name="new", container=FROM_C), 0.5)
    break_api(node, "refused")
    await asyncio.sleep(5)
    assert not node.runtime.running("new")


@on_virtual_node
async def test_an_object_is_remembered_until_its_last_pod_has_ended(node):
    await run_with_config_map(node)
    await node.run(pod(name="other", container=FROM_C))
    await node.delete(name="other")
    break_api(node, "refused")
    await crash(node)
    assert node.runtime.running("web")
    mend_api(node)
    await node.delete()
    assert node.kubelet._objects.seen.get(("ConfigMap", "default", "c")) is None


@on_virtual_node
async def test_a_restarted_kubelet_reads_what_its_running_containers_will_need(node):
    await run_with_config_map(node)
    await node.stop()
    await node.start()
    await asyncio.sleep(1)
    break_api(node, "refused")
    await crash(node)
    assert node.runtime.running("web")


@pytest.mark.parametrize("how", ["refused", "hung"])
@pytest.mark.parametrize("is_under_way", [False, True])
@on_virtual_node
async def test_the_renewal_of_a_token_does_not_hold_up_a_restart(node, how, is_under_way):
    await node.create(kinds.SERVICE_ACCOUNT, "default")
    await node.start(clock_check_interval=1 if is_under_way else 3600)
    await node.run(pod(serviceAccountName="default", **mounting(projected=TOKEN)))
    token = key_file(node).read_text()
    break_api(node, how)
    node.jump = 500
    await asyncio.sleep(5)
    await crash(node)
    await asyncio.sleep(2.5)
    assert (node.runtime.running("web"), key_file(node).read_text()) == (["app"], token)
    mend_api(node)
    await asyncio.sleep(11)
    assert key_file(node).read_text() != token


@on_virtual_node
async def test_a_slow_update_of_a_volume_goes_on_while_no_container_waits(node):
    await run_with_config_map(node, **mounting(configMap={"name": "c"}))
    await crash(node)
    node.api.answer_delay = 5
    await change(node)
    await asyncio.sleep(1)
    assert key_file(node).read_text() == "new"


@on_virtual_node
async def test_a_restart_waits_for_current_volumes_while_the_api_answers(node):
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "old"})
    await node.start(volume_delay=60)
    await node.run(pod(**mounting(configMap={"name": "c"})))
    node.api.answer_delay = 2
    await change(node)
    await crash(node)
    assert not node.runtime.running("web")
    await asyncio.sleep(1.5)
    assert (node.runtime.running("web"), key_file(node).read_text()) == (["app"], "new")
