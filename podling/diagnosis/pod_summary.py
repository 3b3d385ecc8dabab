"""Says how a pod is doing and, if it does not run, why. Pure."""

import re
from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from podling.kube.objects import conditions, meta, pod_state, timestamps
from podling.kube.objects.meta import Object

Tone = Literal["good", "busy", "warning", "bad", "idle"]

QUOTE_MAX: Final = 300
"""The most characters that a sentence takes from a message."""
PULL_FAILURES: Final = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")
START_ERRORS: Final = ("StartError", "ContainerCannotRun")
STARTING: Final = ("", "ContainerCreating", "PodInitializing")
CRASHING, OUT_OF_MEMORY = "Crashing", "Out of memory"
CRASH_SECONDS: Final = 30.0
"""A container counts as failing for at least this long after a crash, although it runs again."""
MEMORY_SECONDS: Final = 300
"""For how many seconds a kill for memory counts after the container has started again."""
ENDS_MIN: Final = 3
"""After so many ends, a container keeps ending."""
LONG_RUN: Final = 600
"""After a run of so many seconds, the kubelet too regards an exit as the first."""
SET_UP: Final = "PodReadyToStartContainers"
_EXIT_CODES: Final = {
    126: "its command cannot be executed",
    127: "its command was not found",
    137: "killed",
    139: "segmentation fault",
    143: "terminated",
}
_OBSTACLES: Final = {
    "didn't match PersistentVolume's node affinity": "cannot reach its volume",
    "didn't match Pod's node affinity/selector": "without the labels that it asks for",
    "didn't match pod anti-affinity rules": "with a pod that its anti-affinity avoids",
    "didn't satisfy existing pods anti-affinity rules": "with a pod whose anti-affinity avoids it",
    "didn't match pod affinity rules": "without the pod that its affinity asks for",
    "didn't match pod topology spread constraints": "ruled out by its topologySpreadConstraints",
    "didn't have free ports for the requested pod ports": "with its host port in use",
    "didn't find available persistent volumes to bind": "without a volume for its claim",
    "had untolerated taint(s)": "down or tainted",
    "were unschedulable": "cordoned",
}


class Summary(NamedTuple):
    """The state of an object, as it is shown."""

    tone: Tone
    label: str
    sentence: str = ""
    """Why it does not run, or empty."""


RUNNING: Final = Summary("good", "Running")
COMPLETED: Final = Summary("idle", "Completed")


def summary(pod: Object, warning: str = "", now: float | None = None) -> Summary:
    """Summarize a pod. `warning` is the message of its latest warning Event.

    Given the time, it counts a pod that runs between two crashes as crashing.
    """
    ready = conditions.of(pod, "Ready") or {}
    phase = pod_state.phase(pod)
    # A kubelet says why a pod with ready containers is not ready. The node controller does not.
    is_unexplained = ready.get("status") == "False" and not ready.get("reason")
    is_marked = is_unexplained and conditions.status_of(pod, "ContainersReady") == "True"
    is_lost = is_marked or phase == "Unknown" or ready.get("reason") in ("NodeNotReady", "NodeLost")
    if is_lost and not pod_state.is_finished(pod):
        then = ", so its deletion cannot be confirmed" if meta.is_deleting(pod) else ""
        return Summary("bad", "Node lost", f"Its node {pod_state.node_name(pod)} is silent{then}.")
    if meta.is_deleting(pod):
        return _terminating_summary(pod)
    if phase == "Succeeded":
        return COMPLETED
    if phase == "Failed":
        return _failure_summary(pod)
    if not pod_state.node_name(pod):
        return _unscheduled_summary(pod)
    crash = None if now is None else recent_crash(pod, now)
    if ready.get("status") == "True":
        return crash or RUNNING
    return _container_problem(pod) or crash or _unready(pod, warning)


def recent_crash(pod: Object, now: float) -> Summary | None:
    """Describe the first container that has ended lately, and has not yet recovered from that."""
    set_up = (conditions.of(pod, SET_UP) or {}).get("lastTransitionTime", "")
    for each in (pod.get("status") or {}).get("containerStatuses") or ():
        ended = _state(each, "terminated", "lastState")
        if not ended.get("finishedAt"):
            continue
        finished = timestamps.parse_time(ended["finishedAt"])
        is_recent = ended.get("exitCode") and now - finished < CRASH_SECONDS
        started = _state(each, "running").get("startedAt")
        if started and ended["finishedAt"] >= set_up:  # Otherwise it has ended with its node.
            is_recent = is_recent or now - timestamps.parse_time(started) < _doubt(each, finished)
        if is_recent:
            return _crash(f"The container {each.get('name')}", each)
    return None


def recovery_seconds(last_run: float) -> float:
    """Return for how long a container must run to have clearly outlasted its last run."""
    return 1.5 * last_run + 5


def _doubt(container: Object, finished: float) -> float:
    """Return for how long after its start a diagnosis may still report the container's last end."""
    ended = _state(container, "terminated", "lastState")
    if ended.get("reason") == "OOMKilled":
        return MEMORY_SECONDS
    ran = finished - timestamps.parse_time(ended.get("startedAt") or ended["finishedAt"])
    keeps_ending = container.get("restartCount", 0) >= ENDS_MIN and ran <= LONG_RUN
    return recovery_seconds(ran) if keeps_ending else 0.0


def _crash(who: str, container: Object) -> Summary:
    last = _state(container, "terminated") or _state(container, "terminated", "lastState")
    count = container.get("restartCount", 0)
    restarts = f", after {count} restart{'s' * (count != 1)}" if count else ""
    return Summary("bad", _label(last, CRASHING), f"{who} {ending(last)}{restarts}.")


def with_cause(statement: str, message: object) -> str:
    """Return `statement` as a sentence, followed by the start of the message if there is one."""
    text = " ".join(str(message or "")[: 2 * QUOTE_MAX].split()).rstrip(". ")
    if len(text) > QUOTE_MAX:
        return f"{statement}: {text[:QUOTE_MAX]}…"
    return f"{statement}: {text}." if text else f"{statement}."


def _terminating_summary(pod: Object) -> Summary:
    disruption = conditions.of(pod, "DisruptionTarget") or {}
    finalizers = ", ".join(meta.finalizers(pod))
    if finalizers and (pod_state.is_finished(pod) or not pod_state.node_name(pod)):
        sentence = with_cause("Its deletion waits for finalizers", finalizers)
    elif disruption.get("status") == "True":
        sentence = with_cause("It is being evicted", disruption.get("message"))
    else:
        sentence = "It was deleted, and its containers are stopping."
    return Summary("busy", "Terminating", sentence)


def _failure_summary(pod: Object) -> Summary:
    status = pod["status"]
    if status.get("reason") == "Evicted":
        return Summary("bad", "Evicted", with_cause("Its node evicted it", status.get("message")))
    if not status.get("message"):
        for who, container in _containers(pod):
            if (ended := _state(container, "terminated")).get("exitCode"):
                return Summary("bad", _label(ended, "Failed"), f"{who} {ending(ended)}.")
    why = status.get("message") or status.get("reason")
    return Summary("bad", "Failed", with_cause("It has failed", why))


def _unscheduled_summary(pod: Object) -> Summary:
    if gates := (pod.get("spec") or {}).get("schedulingGates"):
        names = ", ".join(gate.get("name", "") for gate in gates)
        return Summary("idle", "Gated", with_cause("It waits for its scheduling gates", names))
    scheduled = conditions.of(pod, "PodScheduled") or {}
    if scheduled.get("status") != "False":
        return Summary("busy", "Pending", "It waits for a scheduler to choose its node.")
    if node := pod["status"].get("nominatedNodeName"):
        return Summary("busy", "Pending", f"It waits for preempted pods to leave the node {node}.")
    return Summary("warning", "Unschedulable", with_cause("No node can take it", obstacles(pod)))


def obstacles(pod: Object) -> str:
    """Return the scheduler's reasons for not placing a pod, in plainer words."""
    message = (conditions.of(pod, "PodScheduled") or {}).get("message")
    why = str(message or "").partition(" preemption:")[0]
    why = why.partition("nodes are available: ")[2] or why
    why = why.removesuffix(" no new claims to deallocate,")
    for theirs, ours in _OBSTACLES.items():
        why = why.replace(f" node(s) {theirs}", f" node(s) {ours}")
    return re.sub(r"\b1 node\(s\)", "1 node", why).replace("node(s)", "nodes")


def failing_container(pod: Object) -> Object | None:
    """Return the status of the first container that has crashed or cannot be started."""
    for _, each in _containers(pod):
        if has_crashed(each) or _state(each, "waiting").get("reason", "") not in STARTING:
            return each
    return None


def has_crashed(container: Object) -> bool:
    is_held = _state(container, "waiting").get("reason") == "CrashLoopBackOff"
    return is_held or bool(_state(container, "terminated").get("exitCode"))


def _container_problem(pod: Object) -> Summary | None:
    """Explain the first container that has crashed or cannot be started."""
    for who, container in _containers(pod):
        waiting = _state(container, "waiting")
        reason, message = waiting.get("reason", ""), str(waiting.get("message") or "")
        if has_crashed(container):
            return _crash(who, container)
        if reason in PULL_FAILURES:
            statement = f"The image {container.get('image', '')} cannot be pulled"
            why = message.rpartition("ErrImagePull: ")[2]
            return Summary("bad", "No image", with_cause(statement, why))
        if reason == "CreateContainerConfigError":
            return Summary("bad", "Misconfigured", with_cause(f"{who} cannot be set up", message))
        if reason not in STARTING:
            sentence = with_cause(f"{who} cannot start", message or reason)
            return Summary("bad", "Cannot start", sentence)
    return None


def _unready(pod: Object, warning: str) -> Summary:
    status = pod.get("status") or {}
    running = [(who, each) for who, each in _containers(pod) if "running" in each.get("state", ())]
    if not running:
        for who, each in _containers(pod) if warning.startswith("Back-off restarting") else ():
            if _state(each, "terminated", "lastState"):
                return _crash(who, each)
        if warning:
            return Summary("warning", "Stuck", with_cause("It cannot start", warning))
        sentence = f"The node {pod_state.node_name(pod)} is starting its containers."
        return Summary("busy", "Starting", sentence)
    probe = warning.partition(" probe failed: ")[2]
    for who, container in running:
        if container.get("ready"):
            continue
        if container in (status.get("initContainerStatuses") or ()):
            return Summary("busy", "Initializing", f"{who} is still at work.")
        if container.get("started") is False:
            sentence = with_cause(f"{who} has not passed its startup probe", probe)
            return Summary("busy", "Starting", sentence)
        sentence = with_cause(f"{who} does not pass its readiness probe", probe)
        return Summary("warning", "Not ready", sentence)
    for gate in pod["spec"].get("readinessGates") or ():
        if conditions.status_of(pod, name := gate["conditionType"]) != "True":
            return Summary("warning", "Not ready", f"It waits for its readiness gate {name}.")
    why = (conditions.of(pod, "Ready") or {}).get("message")
    return Summary("warning", "Not ready", with_cause("It is not ready", why))


def _containers(pod: Object) -> Iterator[tuple[str, Object]]:
    """Yield the status of each container in the order of their start, and what to call it."""
    status = pod.get("status") or {}
    for container in status.get("initContainerStatuses") or ():
        yield f"The init container {container.get('name')}", container
    for container in status.get("containerStatuses") or ():
        yield f"The container {container.get('name')}", container


def _state(container: Object, name: str, field: str = "state") -> Object:
    return (container.get(field) or {}).get(name) or {}


def _label(ended: Object, otherwise: str) -> str:
    return OUT_OF_MEMORY if ended.get("reason") == "OOMKilled" else otherwise


def ending(ended: Object) -> str:
    """Say how a container ended, in words that follow its name."""
    if ended.get("reason") == "OOMKilled":
        return "was killed for using too much memory"
    if ended.get("reason") in START_ERRORS:
        return with_cause("could not be started", ended.get("message")).removesuffix(".")
    if "exitCode" not in ended:
        return "keeps exiting"
    code = ended["exitCode"]
    meaning = f" ({_EXIT_CODES[code]})" if code in _EXIT_CODES else ""
    return f"exited with code {code}{meaning}"


def is_control_plane(pod: Object) -> bool:
    """Return whether a pod only stands for a part of a replica, and so runs on no node."""
    return meta.MIRROR in meta.annotations(pod) and meta.labels(pod).get("tier") == "control-plane"
