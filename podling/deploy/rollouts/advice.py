"""Rewrites the findings of a diagnosis for a user who edits a compose file or a Procfile. Pure.

A finding's usual remedy is a kubectl command. After a failed deploy, that would change the restored
old version, or name a pod that no longer exists.
"""

import dataclasses
import re
from collections.abc import Collection, Sequence
from typing import Final

from podling.deploy import own_objects
from podling.deploy.live import Live
from podling.diagnosis.findings import Finding
from podling.kube import kinds
from podling.kube.objects import meta
from podling.node.images import packed_names

_ABOUT_OBJECTS: Final = re.compile(
    r"kubectl -n \S+ (logs|(rollout )?\w+ (deployment|job|service|ingress|pod)\b)|\bmanifest\b"
)
_FAILED_PULL: Final = re.compile(r'Image "\S+" cannot be pulled')
_MISSING: Final = re.compile(
    r"No module named|Cannot find (module|package)|MODULE_NOT_FOUND|exited with code 127"
    r"|\b(ba)?sh: .*: (command )?not found|executable file not found"
)
_DEPENDENCIES: Final = (
    "A module or command is missing. If its name is right, add its package to the project's "
    "dependencies, not those for development, and update the lock. If a build makes it, "
)
_NOT_PACKED: Final = (
    f"{_DEPENDENCIES}name that step in a Procfile's line `build: COMMAND`",
    f"{_DEPENDENCIES}give the service `x-podling: {{build: COMMAND}}`, or use --build",
)
_NOT_IN_THE_IMAGE: Final = (
    "A module or command is missing. If its name is right, have the image install it, with the "
    "other dependencies",
) * 2
_PORT: Final = (
    "Have the program listen on 0.0.0.0 and the port in $PORT",
    "Have the program listen on 0.0.0.0 and the port that `ports` or `expose` gives it",
)
_MEMORY: Final = (
    "Have the program use less memory",
    "Raise the service's memory limit in the compose file",
)
_BY_CAUSE: Final = {
    **dict.fromkeys(("probe-port", "target-port", "protocol", "localhost"), _PORT),
    **dict.fromkeys(("memory", "worker-memory"), _MEMORY),
    "readiness-probe": (_PORT[0], "Correct the service's `healthcheck` or `ports`, or the program"),
    "first-request": (
        "Have the program answer `GET /` with a status below 500, or use a compose file with a "
        "`healthcheck`",
        "Have the program answer `GET /` with a status below 500, or give it a `healthcheck`",
    ),
    "ingress-protocol": ("Have the program serve plain HTTP",) * 2,
    "command": ("Correct the command", "Correct the service's `command` or `entrypoint`"),
    "exits": (
        "Keep the program in the foreground. Only a Procfile's `release` and `migrate` may end",
        "Keep the program in the foreground. A service may end only if another one depends on it "
        "with `service_completed_successfully`",
    ),
    "image": ("Correct that", "Correct the service's `image`"),
    "too-large": ("Correct that", "Lower the service's limits or reservations"),
}
"""The advice for each cause of a diagnosed problem, as a pair: one text for a Procfile or a single
command, and one for a compose file.
"""


def relevant(
    findings: Sequence[Finding], project: str, unstarted: Collection[str]
) -> list[Finding]:
    """Return the diagnosed problems of the project, except those about the Service or Ingress of a
    service whose Deployment has not been created yet.
    """
    return [
        each
        for each in findings
        if each.subject.namespace == project
        and not (each.subject.kind in ("Service", "Ingress") and each.subject.name in unstarted)
    ]


def for_folder(
    finding: Finding, live: Live, log: Sequence[str] = (), *, is_compose: bool
) -> Finding:
    """Reword a diagnosed problem for the user of `podling deploy`: its remedy says what to change
    in the project's files, and it names services instead of pods.

    `log` has further lines from the log of that service.
    """
    workloads = live.own(kinds.DEPLOYMENT) | live.own(kinds.JOB)
    if finding.subject.name not in workloads:
        return finding
    remedy, advice = finding.remedy, _BY_CAUSE.get(finding.cause)
    said = finding.summary, *finding.evidence, *log
    if finding.cause in ("command", "crash") and any(map(_MISSING.search, said)):
        image = own_objects.container(workloads[finding.subject.name])["image"]
        advice = _NOT_PACKED if packed_names.is_packed(image) else _NOT_IN_THE_IMAGE
    if advice or _ABOUT_OBJECTS.search(remedy):
        for_procfile, for_compose = advice or ("Correct that", "Correct that")
        what = for_compose if is_compose else for_procfile
        is_long = ", " in what or ". " in what
        remedy = f"{what}. Then deploy again." if is_long else f"{what}, and deploy again."
    names = {meta.name(it): meta.labels(it).get(own_objects.NAME) for it in live.all(kinds.POD)}

    def without_pods(text: str) -> str:
        return re.sub(r"[-a-z0-9]+", lambda word: names.get(word[0]) or word[0], text)

    summary, *evidence = map(without_pods, (finding.summary, *finding.evidence))
    return dataclasses.replace(finding, summary=summary, remedy=remedy, evidence=tuple(evidence))


def without_log(finding: Finding, service: str) -> Finding:
    """Return a diagnosed problem of `service` without its log lines and failed image pulls, which
    are printed separately.
    """
    if finding.subject.name != service:
        return finding
    pulls = failed_pulls([finding], service)
    kept = (each for each in finding.evidence if not each.startswith("log: ") and each not in pulls)
    return dataclasses.replace(finding, evidence=tuple(kept))


def failed_pulls(findings: Sequence[Finding], service: str) -> list[str]:
    """Return the lines of a diagnosis about failed pulls of a service's image, if they did not
    cause its failure.

    That is so if the pod runs a program of the node in place of the image.
    """
    symptoms = (each for each in findings if each.is_symptom and each.subject.name == service)
    return [line for each in symptoms for line in each.evidence if _FAILED_PULL.match(line)]
