"""Keeps a diagnosis to what a project's read-only user may know, and to what its users can do.

Pure. The rules get no object of another namespace. But they quote probes, commands and variables,
so a text is passed on only if its cause is listed here as one that quotes none. Lines of logs stay,
because this user may read the logs.
"""

import re
from typing import Final

from podling.deploy.live import Live
from podling.deploy.rollouts import advice
from podling.deploy.status import report
from podling.diagnosis.facts import Question
from podling.diagnosis.findings import Finding
from podling.diagnosis.objects import permissions
from podling.kube import kinds
from podling.kube.objects import acme, observations

_PLAIN_EVIDENCE: Final = {
    *("acme-certificate", "acme-renewal", "volume-node", "no-room", "node-down", "node-cordoned"),
    *("taint", "quota", "requests-failing"),
}
_PLAIN_SUMMARY: Final = _PLAIN_EVIDENCE | {
    *("selector", "target-port", "protocol", "localhost", "unserved-ports", "ingress-service"),
    *("ingress-port", "ingress-certificate", "ingress-class", "ingress-protocol", "network-policy"),
    *("crash", "exits", "hook", "read-only-path", "machine-closed", "memory", "evicted"),
    *("worker-memory", "database-open", "readiness-probe", "readiness-gate", "init-container"),
    *("first-request", "liveness-probe", "startup-probe", "probe-port", "image"),
    *("image-on-some-nodes", "missing-configmap", "missing-secret", "missing-key", "missing-claim"),
    *("missing-serviceaccount", "run-as-non-root", "unbound-claim", "volume-data", "max-pause"),
    *("limit-range", "pod-security", "admission-policy", "webhook", "too-large", "node-label"),
    *("node-name", "anti-affinity", "pod-affinity", "spread", "host-port", "scheduler"),
    *("unschedulable", "outdated-pod", "job", "cron-job", "stale-config", "finalizer"),
    *("claim-in-use", "autoscaler", "forbidden"),
}
_REWORDED: Final = {
    "lookup": "looks up a name that does not exist, but is close to that of a service",
    "service-port": "is set to call a port that the other service does not have",
    "dns-policy": "cannot look up services, because it does not ask the cluster's DNS",
    "command": "cannot run its command",
    "path-not-given": "fails on a path of the machine that it was not given",
    "container-setup": "cannot set up its container",
    "mount": "cannot mount a volume",
    "pod-setup": "cannot start",
    "refused": "cannot create pods, because they are refused",
}
_ADDRESS: Final = "Correct that address in its variables or its command, and deploy again."
_REMEDIES: Final = {
    "lookup": _ADDRESS,
    "service-port": _ADDRESS,
    "unserved-ports": "Publish fewer or other ports, and deploy again.",
    "path-not-given": "An administrator must give it that path; see: podling status",
}
_OF_ADMINISTRATORS: Final = ("forbidden", "finalizer", "quota", "taint", "no-room", "database-open")
_COMMAND: Final = re.compile(r"(?:[;.] (?:see|See it with|To see its keys))?: (?:echo |podling )")
_OTHER_INGRESS: Final = re.compile(r"the older Ingress ([^/\s]+)/\S+?(?=\.?$|\.? )")


def scoped(question: Question, project: str) -> Question | None:
    """Return a rule's question as it may be asked for a project, or None if it may not."""
    path = question.path.partition("?")[0]
    if path == kinds.CONFIG_MAP.path():
        return question._replace(path=question.path.replace(path, kinds.CONFIG_MAP.path(project)))
    is_own = re.match(rf"/(api|apis/[^/]+)/[^/]+/namespaces/{project}/", path)
    is_of_node = re.fullmatch(rf"/api/v1/nodes/[^/]+/proxy{observations.PATH}", path)
    # The rules look up only the project's own pods, and the settings of ACME, in these answers.
    is_shared = path in (permissions.QUESTION.path, kinds.CONFIG_MAP.path(acme.NAMESPACE))
    return question if is_own or is_of_node or is_shared else None


def for_user(finding: Finding, live: Live, *, is_compose: bool) -> report.Finding:
    reworded = advice.for_folder(finding, live, is_compose=is_compose)
    cause, subject, summary = finding.cause, finding.subject, reworded.summary
    if cause not in _PLAIN_SUMMARY:
        summary = f"{subject} {_REWORDED.get(cause, f'has a problem with the cause {cause}')}."
    evidence = [
        without_other_ingresses(each, live.project).removesuffix("; see: podling volume list")
        for each in reworded.evidence
        if cause in _PLAIN_EVIDENCE or each.startswith(("log: ", "Probably failing because"))
    ]
    remedy = _remedy(finding, reworded.remedy)
    if (shorter := without_other_ingresses(summary, live.project)) != summary:
        summary, remedy = shorter, "Choose another domain, or ask an administrator to free it."
    return report.Finding(cause, *subject, summary, evidence, remedy, finding.is_outage)


def without_other_ingresses(text: str, project: str) -> str:
    """Take the name of another project's Ingress out of a problem with ACME."""
    return _OTHER_INGRESS.sub(lambda it: it[0] if it[1] == project else "another project", text)


def _remedy(finding: Finding, for_folder: str) -> str:
    """Return a remedy without kubectl's commands for the project, which quote its manifests."""
    cause, (kind, project, name) = finding.cause, finding.subject
    words = _COMMAND.split(finding.remedy)[0].removesuffix(".")
    is_service = kind in ("Deployment", "Job", "CronJob")
    if cause in _REMEDIES:
        return _REMEDIES[cause]
    if cause == "stale-config":
        return f"{words}: podling project restart {project} {name}"
    if cause in _OF_ADMINISTRATORS:
        return "An administrator must correct that, and gets the remedy from: podling status"
    is_vague = for_folder == finding.remedy or for_folder.startswith("Correct that")
    if not is_vague:
        return for_folder
    if is_service and f"kubectl -n {project} logs " in finding.remedy:
        return f"{words}: podling project logs {project} {name}"
    if f"kubectl -n {project} " in finding.remedy or "| podling kubectl" in finding.remedy:
        return for_folder if for_folder != finding.remedy else f"{words}."
    if "podling " in finding.remedy and "dministrator" not in finding.remedy:
        return f"This takes an administrator. {finding.remedy}"
    return for_folder
