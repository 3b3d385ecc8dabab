"""Which requests webhooks see, in which form, and what becomes of their responses."""

import asyncio
import textwrap
from pathlib import Path

import orjson
import pytest

from podling.controlplane.apiserver.request import audit_annotations
from podling.controlplane.apiserver.users import CONTROLLER_MANAGER, User
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.admission.dynamic.hooks import (
    ALLOWED,
    DEPLOYMENTS,
    GROUP,
    Hooks,
    add,
    deployment,
    patch,
    register,
    rule,
)
from tests.controlplane.apiserver.api import ADMIN, CONFIG_MAPS, PATIENCE, PODS, Api, config_map
from tests.controlplane.apiserver.custom_resources.webhook import running_webhook
from tests.manifests import pod

DENIED = {"allowed": False, "status": {"message": "no"}}
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def appending(letter: str):
    """Return a webhook that appends to `data.trace`."""
    return lambda request: patch(add("/data/trace", request["object"]["data"]["trace"] + letter))


async def test_a_webhook_is_in_force_at_once_and_until_it_is_deleted(api: Api, hooks: Hooks):
    await register(api, "validating", hooks.webhook({**DENIED, "warnings": ["careful"]}))
    reply = await api.post(CONFIG_MAPS, config_map("a"))
    assert (reply.status, reply.headers["Warning"]) == (400, '299 - "careful"')
    assert reply.json["message"] == 'admission webhook "hook0.example.com" denied the request: no'
    assert (hooks.http[0].path_qs, hooks.http[0].headers["User-Agent"]) == (
        "/0?timeout=10s", "kube-apiserver-admission",
    )  # fmt: skip
    await api.delete(f"{GROUP}/validatingwebhookconfigurations/hooks")
    await api.create(CONFIG_MAPS, config_map("a"))


async def test_a_webhook_learns_of_a_shorter_timeout_of_the_client(api: Api, hooks: Hooks) -> None:
    await register(api, "validating", hooks.webhook(ALLOWED, timeoutSeconds=30))
    await api.create(f"{CONFIG_MAPS}?timeout=25s", config_map("a"))
    await api.delete(f"{CONFIG_MAPS}/a?timeout=25s")
    await api.create(f"{CONFIG_MAPS}?timeout=10m", config_map("a"))
    created, deleted, patient = (int(http.query["timeout"].rstrip("s")) for http in hooks.http)
    assert 1 < created <= 25
    assert 1 < deleted <= 25
    assert patient == 30


async def test_a_response_is_read_as_leniently_as_go_reads_it(api: Api, hooks: Hooks) -> None:
    # Kubernetes ignores what precedes the first slash of a path.
    answer = patch(add("ignored/data/added", "x" * 100))
    answer["patch"] = "\r\n".join(textwrap.wrap(answer["patch"], 60)) + "\n"
    answer |= {"warnings": [None, "größe"], "auditAnnotations": {"a": None}, "status": None}
    await register(api, "mutating", hooks.webhook(answer))
    reply = await api.post(CONFIG_MAPS, config_map("a", {"given": "y"}))
    assert reply.json["data"] == {"given": "y", "added": "x" * 100}
    assert reply.headers["Warning"] == '299 - "größe"'


async def test_a_webhook_sees_each_write_once_on_one_connection(api: Api, hooks: Hooks) -> None:
    await register(api, "validating", hooks.webhook(ALLOWED))
    await api.create(f"{CONFIG_MAPS}?fieldManager=me", config_map("a", {"n": "1"}))
    for number in ("2", "2"):
        await api.patch(f"{CONFIG_MAPS}/a", {"data": {"n": number}})
    await api.delete(f"{CONFIG_MAPS}/a?dryRun=All")
    assert [
        (each["operation"], *((each[key] or {}).get("data") for key in ("oldObject", "object")))
        for each in hooks.seen
    ] == [
        ("CREATE", None, {"n": "1"}),
        ("UPDATE", {"n": "1"}, {"n": "2"}),
        ("UPDATE", {"n": "2"}, {"n": "2"}),
        ("DELETE", {"n": "2"}, None),
    ]
    first, last = hooks.seen[0], hooks.seen[-1]
    assert first["userInfo"] == {"username": ADMIN.name, "groups": list(ADMIN.groups)}
    assert (first["options"]["fieldManager"], first["dryRun"], last["dryRun"]) == (
        "me",
        False,
        True,
    )
    assert len({id(each.protocol) for each in hooks.http}) == 1


async def test_mutations_run_in_the_order_of_names_and_again_if_needed(api: Api, hooks: Hooks):
    again = {"reinvocationPolicy": "IfNeeded"}
    await register(api, "mutating", hooks.webhook(appending("z"), **again), name="z")
    both = hooks.webhook(appending("a"), **again), hooks.webhook(appending("b"))
    await register(api, "mutating", *both, name="a")
    created = await api.create(CONFIG_MAPS, config_map("a", {"trace": "-"}))
    assert created["data"]["trace"] == "-abzaz"


async def test_a_webhook_is_not_called_again_for_its_own_change(api: Api, hooks: Hooks) -> None:
    await register(api, "mutating", hooks.webhook(appending("a"), reinvocationPolicy="IfNeeded"))
    created = await api.create(CONFIG_MAPS, config_map("a", {"trace": "-"}))
    assert created["data"]["trace"] == "-a"


async def test_an_injected_container_is_defaulted_pruned_and_unowned(api: Api, hooks: Hooks):
    sidecar = add("/spec/containers/-", {"name": "proxy", "image": "envoy:1", "unknown": 1})
    pods = rule("pods", operations="CREATE")
    await register(
        api, "mutating", hooks.webhook(patch(sidecar), pods), hooks.webhook(ALLOWED, pods)
    )
    created = await api.create(PODS, pod("a"))
    injected = created["spec"]["containers"][1]
    assert (injected["imagePullPolicy"], "unknown" in injected) == ("IfNotPresent", False)
    assert hooks.seen[1]["object"]["spec"]["containers"][1] == injected
    assert b"proxy" not in orjson.dumps(created["metadata"]["managedFields"])
    assert len(created["spec"]["tolerations"]) == 2, "built-in plugins repeat nothing"


async def test_the_name_is_generated_after_mutation(api: Api, hooks: Hooks) -> None:
    await register(api, "mutating", hooks.webhook(patch(add("/metadata/generateName", "new-"))))
    await register(api, "validating", hooks.webhook(ALLOWED))
    created = await api.create(CONFIG_MAPS, {"metadata": {"generateName": "old-"}})
    mutating, validating = hooks.seen
    assert "name" not in mutating
    assert {"name", "uid", "creationTimestamp"}.isdisjoint(mutating["object"]["metadata"])
    assert validating["name"] == created["metadata"]["name"]
    assert validating["object"]["metadata"]["uid"] == created["metadata"]["uid"]
    assert (await api.get(f"{CONFIG_MAPS}/new-{validating['name'][4:]}")).status == 200


async def test_a_controller_keeps_the_name_that_a_webhook_does_not_see(
    api: Api, hooks: Hooks
) -> None:
    await register(api, "mutating", hooks.webhook(patch(add("/data", {"a": "b"}))))
    api.user = User(CONTROLLER_MANAGER, ADMIN.groups)
    created = await api.create(CONFIG_MAPS, {"metadata": {"generateName": "a-", "name": "a-bcdfg"}})
    assert "name" not in hooks.seen[0]["object"]["metadata"]
    assert created["metadata"]["name"] == "a-bcdfg"


async def test_validating_webhooks_run_in_parallel(api: Api, hooks: Hooks) -> None:
    barrier = asyncio.Barrier(3)

    async def meet(request: Object) -> Object:
        await barrier.wait()
        return ALLOWED

    await register(api, "validating", *(hooks.webhook(meet) for _ in range(3)))
    await api.create(CONFIG_MAPS, config_map("a"))


async def test_selectors_and_conditions_choose_the_requests(api: Api, hooks: Hooks) -> None:
    chosen = {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}},
        "objectSelector": {"matchLabels": {"guarded": "yes"}},
        "matchConditions": [{"name": "c", "expression": "object.data.check == 'yes'"}],
    }
    await register(api, "validating", hooks.webhook(DENIED, **chosen))
    guarded, elsewhere = {"guarded": "yes"}, "/api/v1/namespaces/kube-public/configmaps"
    await api.create(elsewhere, config_map("a", {"check": "yes"}, labels=guarded))
    await api.create(CONFIG_MAPS, config_map("a", {"check": "yes"}))
    await api.create(CONFIG_MAPS, config_map("b", {"check": "no"}, labels=guarded))
    assert hooks.seen == []
    unlabeled = {"metadata": {"labels": None}, "data": {"check": "yes"}}
    assert (await api.patch(f"{CONFIG_MAPS}/b", unlabeled)).status == 400
    assert (await api.post(CONFIG_MAPS, config_map("c", labels=guarded))).json["message"] == (
        "configmaps \"c\" is forbidden: expression 'object.data.check == 'yes'' resulted in "
        "error: no such key: data"
    )


async def test_a_scale_is_shown_and_changed_as_a_scale(api: Api, hooks: Hooks) -> None:
    capped = patch(add("/spec/replicas", 5))
    await register(api, "mutating", hooks.webhook(capped, rule("deployments/scale")))
    await api.create(DEPLOYMENTS, deployment("a"))
    await api.patch(f"{DEPLOYMENTS}/a/scale", {"spec": {"replicas": 9}})
    [seen] = hooks.seen
    assert seen["kind"] == {"group": "autoscaling", "version": "v1", "kind": "Scale"}
    assert (seen["oldObject"]["spec"], seen["object"]["spec"]) == ({"replicas": 1}, {"replicas": 9})
    assert (await api.get(f"{DEPLOYMENTS}/a")).json["spec"]["replicas"] == 5


async def test_bindings_evictions_and_tokens_are_shown_as_such(api: Api, hooks: Hooks) -> None:
    accounts = "/api/v1/namespaces/default/serviceaccounts"
    await api.create(accounts, {"metadata": {"name": "a"}})
    for name in "ab":
        await api.create(PODS, pod(name))
    moved = hooks.webhook(patch(add("/target/name", "other")), rule("pods/binding"))
    await register(api, "mutating", moved)
    warned = {**ALLOWED, "warnings": ["seen"]}
    everything = rule("pods/*", "bindings", "serviceaccounts/*", group="")
    await register(api, "validating", hooks.webhook(warned, everything))
    target = {"target": {"name": "node"}}
    replies = [
        await api.post(f"{PODS}/a/binding", {"metadata": {"name": "a"}, **target}),
        await api.post(
            "/api/v1/namespaces/default/bindings", {"metadata": {"name": "b"}, **target}
        ),
        await api.post(f"{PODS}/a/eviction", {"metadata": {"name": "a"}}),
        await api.post(f"{accounts}/a/token", {"spec": {}}),
        await api.delete(accounts),
    ]
    assert [each.headers.get("Warning") for each in replies] == ['299 - "seen"'] * 5
    assert [
        (each["operation"], each.get("subResource"), (each["object"] or {}).get("kind"))
        for each in hooks.seen[1:]
    ] == [
        ("CREATE", "binding", "Binding"),
        ("CREATE", None, "Binding"),
        ("CREATE", "eviction", "Eviction"),
        ("CREATE", "token", "TokenRequest"),
        ("DELETE", None, None),
    ]
    assert (await api.get(f"{PODS}/a")).json["spec"]["nodeName"] == "other"


async def test_a_connection_is_shown_with_its_options(api: Api, hooks: Hooks) -> None:
    await register(api, "mutating", hooks.webhook(patch(add("/command", ["id"])), rule("*/exec")))
    await register(api, "validating", hooks.webhook(DENIED, rule("*/exec", operations="CONNECT")))
    assert (await api.get(f"{PODS}/a/exec?command=sh")).status == 400
    assert [each["object"]["command"] for each in hooks.seen] == [["sh"], ["id"]]
    assert hooks.seen[0]["kind"]["kind"] == "PodExecOptions"


@pytest.mark.parametrize(("match", "host_port"), [("Equivalent", "a:443"), ("Exact", "a:1")])
async def test_an_equivalent_version_is_converted_for_the_webhook_and_back(
    api: Api, hooks: Hooks, tmp_path: Path, match: str, host_port: str
) -> None:
    (tmp_path / "conversion").mkdir()
    async with running_webhook(tmp_path / "conversion") as conversion:
        spec = (await api.create(CRDS, conversion.definition()))["spec"]
        plural = spec["names"]["plural"]
        in_v2 = rule(plural, version="v2")
        secure = hooks.webhook(patch(add("/port", "443")), in_v2, matchPolicy=match)
        await register(api, "mutating", secure)
        url = f"/apis/{spec['group']}/v1/namespaces/default/{plural}"
        async with asyncio.timeout(PATIENCE):
            while (await api.get(url)).status == 404:
                await api.reached()
                await asyncio.sleep(0)  # Otherwise, this loop might keep all other tasks waiting.
        created = await api.create(url, {"metadata": {"name": "a"}, "hostPort": "a:1"})
    assert created["hostPort"] == host_port
    versions = [(each["kind"]["version"], each["requestKind"]["version"]) for each in hooks.seen]
    assert versions == [("v2", "v1")] * (match == "Equivalent")


@pytest.mark.ci
async def test_a_crd_is_established_once_a_webhook_allows_its_status(
    api: Api, hooks: Hooks, tmp_path: Path
) -> None:
    answers = iter([DENIED])
    status = rule("customresourcedefinitions/status")
    await register(api, "validating", hooks.webhook(lambda _: next(answers, ALLOWED), status))
    watch = await api.watch(CRDS)
    (tmp_path / "conversion").mkdir()
    async with running_webhook(tmp_path / "conversion") as conversion:
        await api.create(CRDS, conversion.definition())
    _, (_, established) = await watch.events(2)
    assert established["status"]["conditions"]
    assert [each["userInfo"]["username"] for each in hooks.seen] == ["system:apiserver"] * 2


async def test_events_in_a_batch_pass_the_webhooks_one_by_one(api: Api, hooks: Hooks) -> None:
    events = "/api/v1/namespaces/default/events"

    def answer(request: Object) -> Object:
        return DENIED if request["name"] == "a" else patch(add("/note", "changed"))

    await register(api, "mutating", hooks.webhook(answer, rule("events", group="events.k8s.io")))
    about = {"involvedObject": {"namespace": "default"}, "apiVersion": "v1", "kind": "Event"}
    batch = [{"metadata": {"name": name, "namespace": "default"}, **about} for name in "ab"]
    assert await api.core.event_batches().create(ADMIN, batch)
    assert [each["message"] for each in (await api.get(events)).json["items"]] == ["changed"]


async def test_a_webhook_for_everything_locks_nobody_out(api: Api, hooks: Hooks) -> None:
    await api.delete("/api/v1/namespaces/default/services/kubernetes")
    await register(api, "validating", hooks.webhook(DENIED, rule("*/*")))
    await api.core._bootstrap.ensure()
    assert (await api.get("/api/v1/namespaces/default/services/kubernetes")).status == 200
    await api.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", {"metadata": {}})
    assert (await api.delete(f"{GROUP}/validatingwebhookconfigurations/hooks")).status == 200
    assert hooks.seen == []


@pytest.mark.parametrize("annotations", [{}, audit_annotations.WithBodies()])
async def test_the_audit_event_has_the_patch_only_along_with_bodies(
    api: Api, hooks: Hooks, annotations: dict[str, str]
) -> None:
    noted = {**patch(add("/data", {"a": "b"})), "auditAnnotations": {"why": "because"}}
    await register(api, "mutating", hooks.webhook(ALLOWED, rule("pods")), hooks.webhook(noted))
    audit_annotations.current.set(annotations)
    await api.create(CONFIG_MAPS, config_map("a"))
    assert annotations["hook1.example.com/why"] == "because"
    assert annotations["mutation.webhook.admission.k8s.io/round_0_index_1"] == (
        '{"configuration":"hooks","webhook":"hook1.example.com","mutated":true}'
    )
    has_patch = "patch.webhook.admission.k8s.io/round_0_index_1" in annotations
    assert has_patch == isinstance(annotations, audit_annotations.WithBodies)
