"""Asks the nodes what they have seen, each only once and only when a rule needs it."""

from collections.abc import Iterable, Sequence
from http import HTTPStatus
from typing import Final

import orjson

from podling.diagnosis.facts import Facts, Question
from podling.kube import kinds
from podling.kube.objects import conditions, meta, observations, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.observations import Failure, Listener, Observations, Requests

RECENT: Final = 90.0
"""Seconds for which a failure says something about a program that is still running."""
ONLY_A_KUBELET: Final = "that node runs only a kubelet"
_HOLLOW: Final = "podling.io/hollow"
_NOTHING: Final = Observations({}, {})


class Seen:
    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._nodes: dict[str, Observations] = {}
        self._unknown: dict[str, Object] = {}

    def listening(self, pod: Object) -> Sequence[Listener] | None:
        """Return the ports of a pod, or None if they are unknown."""
        node = self._of(pod_state.node_name(pod))
        found = node.listening.get(meta.uid(pod))
        is_unknown = found is None and node is not _NOTHING and pod_state.is_ready(pod)
        if is_unknown and not pod["spec"].get("hostNetwork") and self._still_runs(pod):
            why = "their nodes cannot tell their sockets from those of the machine"
            self._facts.not_checked["the ports of some pods"] = why
        return found

    def _still_runs(self, pod: Object) -> bool:
        """Ask again, since a pod may have been stopped after it was listed. One for each node."""
        first = self._unknown.setdefault(pod_state.node_name(pod), pod)
        path = kinds.POD.path(meta.namespace(first), meta.name(first))
        body = self._facts.ask(Question(path, f"the ports of {meta.key(first)}"))
        now = orjson.loads(body) if body else {}
        return pod_state.is_ready(now) and not meta.is_deleting(now)

    def failures(self, pod: Object, kind: str, nodes: Iterable[str] = ()) -> list[Failure]:
        """Return a pod's recent failures, newest first. `nodes` may have seen some too."""
        # A container that waits for its next start cannot try again.
        status = pod.get("status") or {}
        ended = (
            (each.get("state") or {}).get("terminated")
            or (each.get("lastState") or {}).get("terminated")
            for field in ("containerStatuses", "initContainerStatuses")
            for each in status.get(field) or ()
            if not each.get("ready")
        )
        pause = max((self._facts.seconds_since(e.get("finishedAt")) for e in ended if e), default=0)
        found = self.of_client(meta.uid(pod), kind, {pod_state.node_name(pod), *nodes})
        return [each for each in found if each.last <= pause + RECENT]

    def of_client(self, client: str, kind: str, nodes: Iterable[str]) -> list[Failure]:
        found = (each for node in sorted(nodes) for each in self._of(node).failures.get(client, ()))
        return sorted((each for each in found if each.attempt.kind == kind), key=lambda e: e.last)

    def refused(self) -> set[tuple[str, str, int]]:
        """Return the Service, protocol and target port of anybody's recently refused calls."""
        return {
            each.attempt[1:4]
            for node in self._facts.in_namespace(kinds.NODE, "")
            for failures in self._of(node).failures.values()
            for each in failures
            if each.attempt.kind == observations.REFUSED and each.last <= RECENT
        }

    def requests(self, pod: Object) -> list[Requests]:
        """Return what each node's HTTP proxy has seen of a pod."""
        nodes = map(self._of, self._facts.in_namespace(kinds.NODE, ""))
        return [each for node in nodes if (each := node.requests.get(meta.uid(pod)))]

    def unserved(self) -> dict[str, dict[str, str]]:
        """Return by Service and node why not all ports are served."""
        found: dict[str, dict[str, str]] = {}
        for node in sorted(self._facts.in_namespace(kinds.NODE, "")):
            for service, why in self._of(node).unserved.items():
                found.setdefault(service, {})[node] = why
        return found

    def answers(self, node: str) -> bool:
        return self._of(node) is not _NOTHING

    def _of(self, node: str) -> Observations:
        if node not in self._nodes:
            self._nodes[node] = self._ask(node)
        return self._nodes[node]

    def _ask(self, name: str) -> Observations:
        facts, topic = self._facts, f"the ports and failed calls of the pods on {name}"
        node = facts.in_namespace(kinds.NODE, "").get(name)
        if node is None or _HOLLOW in meta.labels(node):
            return _NOTHING
        if conditions.status_of(node, "Ready") != "True":  # It would not answer.
            return _NOTHING
        question = Question(f"/api/v1/nodes/{name}/proxy{observations.PATH}", topic)
        if (body := facts.ask(question)) is not None:
            try:
                return Observations.from_json(orjson.loads(body))
            except ValueError, KeyError, TypeError, AttributeError:
                facts.not_checked[topic] = "its answer cannot be read"
        elif (answer := facts.answers.get(question)) and answer.status == HTTPStatus.NOT_FOUND:
            facts.not_checked[topic] = ONLY_A_KUBELET
        return _NOTHING
