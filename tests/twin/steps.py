"""The steps of which scenarios consist.

A scenario is a generator. Each `yield` gives a step, or several to take without a pause; then the
sides settle and are compared. A target is "Kind/name" or "Kind/name/subresource". A name with `*`
means the first match that is not being deleted. In targets and objects, `$NS` is the scenario's
namespace, which the name of a cluster-scoped object must contain, and `$UID(target)` is a UID.
"""

import asyncio
import functools
import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from fnmatch import fnmatch

from podling.kube.client.client import JSON, MERGE_PATCH
from tests.twin.objects import own_node, pod_spec, reserved_volumes, thing
from tests.twin.sides import TIMEOUT
from tests.waiting import until

POD_COLLECTION_SECONDS = 120
"""Upstream looks for the pods of removed nodes every 20 seconds, and then waits for another 40."""


@dataclass
class Step:
    text: str
    action: Callable = field(repr=False)


@dataclass
class Scenario:
    name: str
    script: Callable
    nodes: list | None = None
    """Nodes of its own, which it may change or fill. It then runs alone."""
    placement: bool = False
    """Whether it is certain which node each pod gets."""
    ordered: bool = False
    """Whether it is certain in which order pods come and go, and conditions change."""
    generated: bool = False
    """Whether it adds its own nodes beside those of others, and its steps may be refused."""

    def steps(self):
        return [[each] if isinstance(each, Step) else each for each in self.script()]


def scenario(**settings):
    def describe(script):
        module = script.__module__.rpartition(".")[2]
        return Scenario(f"{module}.{script.__name__}", script, **settings)

    return describe


def step(action):
    """Turn a coroutine function whose first parameter is a `Stage` into one that returns a Step."""

    @functools.wraps(action)
    def later(*arguments, **keywords):
        text = f"{action.__name__} {arguments} {keywords}"
        return Step(text, lambda stage: action(stage, *arguments, **keywords))

    return later


def _matches(stage, kind, pattern):
    """The oldest come first. Pods that were made at once have no such order, so a generated
    scenario sorts them by what tells them apart.
    """

    def traits(pod):
        metadata = pod["metadata"]
        index = re.match(r"web-(\d)\b", metadata["name"])
        return (
            metadata["labels"]["app"] != "web",
            "ownerReferences" not in metadata,
            -int(index[1]) if index else 0,
            pod["spec"].get("nodeName", ""),
            pod["spec"]["containers"][0]["image"],
            stage.behavior(pod),
        )

    found = [
        obj
        for obj in stage.of(kind)
        if fnmatch(obj["metadata"]["name"], pattern)
        and not ("*" in pattern and "deletionTimestamp" in obj["metadata"])
    ]
    return sorted(found, key=traits) if kind == "Pod" and stage.scenario.generated else found


def _name(stage, kind, pattern):
    return next((obj["metadata"]["name"] for obj in _matches(stage, kind, pattern)), pattern)


def _path(stage, target):
    kind, name, *rest = target.replace("$NS", stage.namespace).split("/")
    return stage.side.path(kind, stage.namespace, "/".join([_name(stage, kind, name), *rest]))


async def _send(stage, method, target, body, may_fail=False):
    text = json.dumps(body).replace("$NS", stage.namespace)
    for other in set(re.findall(r"\$UID\((.*?)\)", text)):
        _, found = await stage.side.ask("GET", _path(stage, other))
        text = text.replace(f"$UID({other})", found["metadata"].get("uid", "gone"))
    media = MERGE_PATCH if method == "PATCH" else JSON
    code, answer = await stage.side.ask(method, _path(stage, target), json.loads(text), media)
    stage.answers.append({"code": code})
    if code >= 300:
        stage.answers[-1]["message" if may_fail else "unexpected"] = answer.get("message")
        stage.answers[-1]["causes"] = answer.get("details", {}).get("causes")
    return answer


@step
async def create(stage, *objects, may_fail=False):
    for obj in objects:
        kind = obj["kind"]
        body = {"apiVersion": stage.side.version(kind), **obj}
        made = (await _send(stage, "POST", f"{kind}/", body, may_fail))["metadata"]
        if "name" in made and "namespace" not in made:
            stage.leftovers.append(stage.side.path(kind, name=made["name"]))


@step
async def patch(stage, target, may_fail=False, **fields):
    await _send(stage, "PATCH", target, fields, may_fail)


@step
async def delete(stage, target, policy="Background", **options):
    await _send(stage, "DELETE", target, {"propagationPolicy": policy, **options})


@step
async def evict(stage, pattern):
    name = _name(stage, "Pod", pattern)
    body = thing("Eviction", name, apiVersion="policy/v1")
    await _send(stage, "POST", f"Pod/{name}/eviction", body, may_fail=True)


@step
async def become(stage, behavior, pattern="*", count=None):
    """Give unfinished pods another behavior than that of their image."""
    pods = _matches(stage, "Pod", pattern)
    for each in [p for p in pods if p["status"]["phase"] in ("Pending", "Running")][:count]:
        stage.behaviors[each["metadata"]["uid"]] = behavior
        stage.wake(each["metadata"]["uid"])


@step
async def linger(stage, on=True):
    """While it is on, deleted pods keep running."""
    stage.lingering = on
    for pod in stage.of("Pod"):
        stage.wake(pod["metadata"]["uid"])


@step
async def add_nodes(stage, letters):
    def are_untainted():
        return sum("taints" not in each["spec"] for each in stage.of("Node")) == len(letters)

    await create(*map(own_node, letters)).action(stage)
    await until(are_untainted, "new nodes are ready", seconds=TIMEOUT, pause=0.2)


@step
async def remove_node(stage, name):
    """Delete a node, and give the pod garbage collector its time."""
    await delete(f"Node/{name}").action(stage)
    name = name.replace("$NS", stage.namespace)
    for _ in range(POD_COLLECTION_SECONDS):
        if all(pod["spec"].get("nodeName") != name for pod in stage.of("Pod")):
            return
        await asyncio.sleep(1)


@step
async def silence(stage, name):
    """End the kubelet of a node, and wait until the node is tainted for that."""

    def is_tainted():
        return "NoExecute" in str(stage.objects[uid]["spec"])

    [uid] = [each["metadata"]["uid"] for each in _matches(stage, "Node", name)]
    stage.cluster.kubelets.silenced.add(uid)
    stage.cluster.kubelets.nodes.discard(name)
    await until(is_tainted, f"{name} is unreachable", seconds=TIMEOUT, pause=1)


@step
async def wait(_stage, seconds):
    """Let a timer of the controllers run out, during which both sides would seem quiet."""
    await asyncio.sleep(seconds)


def reserve_volumes(count):
    return create(*reserved_volumes(count))


def change(target, **spec):
    return patch(target, spec=spec)


def set_image(target, image):
    return change(target, template={"spec": {"containers": pod_spec(image)["containers"]}})


def scale(target, replicas):
    return change(f"{target}/scale", replicas=replicas)


def relabel(target, **labels):
    return patch(target, metadata={"labels": labels})


def annotate(target, annotations):
    return patch(target, metadata={"annotations": annotations})


def release(target):
    return patch(target, metadata={"finalizers": None})


def overdue():
    """Resume `cron_job`, which has then missed one run."""
    year = datetime.now(UTC).year
    status = {"lastScheduleTime": f"{year - 1}-01-02T00:00:00Z"}
    return patch("CronJob/web/status", status=status), change("CronJob/web", suspend=False)


def due_again(minute):
    """Move the yearly run of `cron_job` to a later minute, which has passed too."""
    moved = change("CronJob/web", schedule=f"{minute} 0 1 1 *")
    return moved, annotate("CronJob/web", {"look-again": str(minute)})
