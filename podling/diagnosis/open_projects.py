"""Names what the projects of an earlier release can still reach, or leave open. Pure.

These are notes and not findings, because nothing is broken and an upgrade must raise no alert.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from podling.diagnosis.facts import Facts
from podling.kube import kinds
from podling.kube.objects import annotation_values, limited_reach, meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import CONFINED

_FILES: Final = "its packed code and stand-ins can read the machine's files, also backups"
_SERVERS: Final = "the pods of its user can call the machine's own servers"


def notes(facts: Facts) -> Iterator[str]:
    """Yield a sentence with the remedy for each such project."""
    found: dict[str, set[str]] = defaultdict(set)
    for project, pod in _pods(facts):
        if limited_reach.is_of_earlier_deploy(pod, project):
            found[project] |= {_FILES, _SERVERS} if CONFINED in meta.annotations(pod) else {_FILES}
    for service, port in _open_ports(facts):
        text = f"other projects can call the port {port} of {meta.name(service)}"
        found[meta.namespace(service)].add(f"{text}, which is published at 127.0.0.1")
    for project, effects in sorted(found.items()):
        yield (
            f"the project {project} was deployed by an earlier release, so "
            f"{'; and '.join(sorted(effects))}. To end that, run `podling deploy` in its folder"
        )


def _pods(facts: Facts) -> Iterator[tuple[str, Object]]:
    """Yield each pod that runs, and the template of each that will, with its namespace."""
    for each in filter(pod_state.is_active, facts.all(kinds.POD)):
        yield meta.namespace(each), each
    for each in facts.all(kinds.CRON_JOB):
        yield meta.namespace(each), each["spec"]["jobTemplate"]["spec"]["template"]


def _open_ports(facts: Facts) -> Iterator[tuple[Object, int]]:
    """Yield the ports that are published only at localhost, and that a deploy's policy opens."""
    policies = filter(annotation_values.is_fallback, facts.all(kinds.NETWORK_POLICY))
    rules = {meta.key(each): each["spec"].get("ingress") or () for each in policies}
    public = set(_behind_ingresses(facts.all(kinds.INGRESS)))
    for service in facts.all(kinds.SERVICE):
        for_all = (it for it in rules.get(f"{meta.key(service)}-default", ()) if not it.get("from"))
        opened = {(it.get("port"), it["protocol"]) for e in for_all for it in e.get("ports") or ()}
        published = annotation_values.host_ports(service)
        local = {it[2:] for it in published if it.address.startswith("127.")}
        local -= {it[2:] for it in published if not it.address.startswith("127.")}
        for port, _ in sorted(local & opened):
            if (meta.key(service), port) not in public:
                yield service, port


def _behind_ingresses(ingresses: Sequence[Object]) -> Iterator[tuple[str, int]]:
    for ingress in ingresses:
        for rule in ingress["spec"].get("rules") or ():
            for path in (rule.get("http") or {}).get("paths") or ():
                if service := path["backend"].get("service"):
                    key = meta.join_key(meta.namespace(ingress), service["name"])
                    yield key, service["port"].get("number", 0)
