"""Images that cannot be pulled."""

import re
from collections.abc import Iterable
from typing import Final

from podling.diagnosis import pod_summary
from podling.diagnosis.findings import Finding
from podling.diagnosis.pods.case import CERTAIN, Case, listing
from podling.diagnosis.pods.containers import Container, containers
from podling.kube import kinds
from podling.kube.objects import pod_state
from podling.node.images import packed_names

_UNREACHABLE: Final = re.compile(r"failed to do request|dial tcp|Cannot connect|unreachable")
_DENIED: Final = re.compile(r"access denied|authoriz|credentials|\b40[13] ", re.IGNORECASE)
_ABSENT: Final = re.compile(r": not found|manifest unknown")


def find(case: Case) -> Finding | None:
    for container in containers(case):
        waiting = container.state("waiting")
        if waiting.get("reason") in pod_summary.PULL_FAILURES and case.age >= CERTAIN:
            return not_pulled(container, waiting.get("message", ""))
    return None


def not_pulled(container: Container, message: str, evidence: Iterable[str] = ()) -> Finding:
    case, image = container.case, container.spec.get("image", "")
    message = message.rpartition("ErrImagePull: ")[2]
    evidence = [message, *evidence]
    if packed_names.is_reserved(image) and "has not reached this machine" in message:
        remedy = (
            "A machine that has it must be running: see `podling status`, and `podling logs "
            "machine` on the pod's machine. If none has it, pack or deploy the project again on a "
            "machine with a replica."
        )
        what = "packed project" if packed_names.is_packed(image) else "built image"
        predicate = f"cannot get its image {image}: that {what} is not on its machine"
        return case.finding("image", predicate, remedy, evidence)
    if packed_names.is_reserved(image):  # The message says what is wrong.
        return case.finding("image", f"cannot run {image}", f"See: {case.describe()}", evidence)
    having, lacking = _nodes(container)
    if having and lacking:
        predicate = f"cannot start on {listing(lacking)}: the image {image} is on {listing(having)}"
        remedy = (
            "Machines share only loaded and packed images. On a machine with a replica, run "
            "`podling image load`, or `podling image pack` in place of a mapping; see: "
            "podling image --help"
        )
        return case.finding("image-on-some-nodes", f"{predicate}, but not there", remedy, evidence)
    why, remedy = _cause(container, image, message)
    return case.finding("image", f"cannot get its image {image}{why}", remedy, evidence)


def _cause(container: Container, image: str, message: str) -> tuple[str, str]:
    case, reason = container.case, container.state("waiting").get("reason")
    if reason == "InvalidImageName":
        return ": that is not a valid name", case.edit("Correct the name")
    if reason == "ErrImageNeverPull":
        advice = "Load it with `podling image load`, or allow the pull"
        remedy = case.change(advice, container.path("imagePullPolicy"), "IfNotPresent")
        return ": it is not on the node, and its imagePullPolicy is Never", remedy
    if "certificate" in message:
        return ": its registry's certificate is not trusted", f"See: {case.describe()}"
    if _UNREACHABLE.search(message):
        remedy = (
            "Check the name and the network. To do without the registry, load the image or map it "
            "to a program; see: podling image --help"
        )
        return ": its registry cannot be reached", remedy
    if _DENIED.search(message):
        wanted = [each.get("name", "") for each in case.spec.get("imagePullSecrets") or ()]
        known = case.facts.names(kinds.SECRET, case.subject.namespace) if wanted else None
        if known is not None and (absent := set(wanted) - known):
            remedy = "Create it; see: " + case.kubectl("create", "secret", "docker-registry", "-h")
            return f": its pull Secret {listing(absent)} does not exist", remedy
        why = ": there is no such repository, or it needs " + ("other " if wanted else "")
        return f"{why}credentials", case.edit("Correct the name or the imagePullSecrets")
    if _ABSENT.search(message):
        return ": its registry has no such name or tag", case.edit("Correct the name or tag")
    return "", f"See: {case.describe()}"


def _nodes(container: Container) -> tuple[set[str], set[str]]:
    """Return the nodes on which the workload's pods run this image, and those that lack it."""
    case, having, lacking = container.case, set(), set()
    for pod in filter(pod_state.is_active, case.workload.pods):
        for each in containers(Case(case.facts, case.workload, pod)):
            if each.spec.get("image") != container.spec.get("image"):
                continue
            is_absent = each.state("waiting").get("reason") in pod_summary.PULL_FAILURES
            if is_absent or each.warning("ImageNotPulled"):
                lacking.add(pod_state.node_name(pod))
            elif each.is_running or each.last_end:
                having.add(pod_state.node_name(pod))
    return having - lacking, lacking
