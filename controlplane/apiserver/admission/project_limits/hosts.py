"""The limits of the Ingresses that a project's user writes. Pure."""

from collections.abc import Collection, Iterable, Iterator

from podling.controlplane.apiserver.admission.project_limits import violations
from podling.controlplane.apiserver.admission.project_limits.violations import Violation
from podling.kube.objects import acme
from podling.kube.objects.meta import Object

_KEYS = acme.WANTED, "nginx.ingress.kubernetes.io/force-ssl-redirect"


def why_forbidden(host: str, project: str, taken: Collection[str]) -> str:
    """Return why a project may not have a host, or "". `taken` are other namespaces' hosts."""
    if not host or host.startswith("*"):
        return "it would get the requests for others' hosts"
    is_own = f".{host}".endswith(f".{project}.localhost")
    if f".{host}".endswith(".localhost") and not is_own:
        return f"it is neither {project}.localhost nor below it"
    is_covered = not is_own and f"*.{host.partition('.')[2]}" in taken
    return "another namespace has it" if host in taken or is_covered else ""


def of(ingress: Object, project: str, others: Iterable[Object]) -> Iterator[Violation]:
    """Yield the violations in a project's Ingress. `others` are the Ingresses of
    other namespaces.
    """
    spec, taken = ingress["spec"], {host for each in others for _, host in _hosts(each)}
    yield from violations.of_metadata(ingress, _KEYS)
    if spec.get("defaultBackend"):
        yield Violation("spec.defaultBackend", "have a default backend, which serves others' hosts")
    fields = {host: field for field, host in reversed([*_hosts(ingress)])}  # Each is named once.
    for host, field in sorted(fields.items()):
        if why := why_forbidden(host, project, taken):
            # An older Ingress takes a host over when it changes to the class that serves it.
            of_class = f" in the class {name}" if (name := spec.get("ingressClassName")) else ""
            yield Violation(field, f'use the host "{host}"{of_class}, because {why}')


def _hosts(ingress: Object) -> Iterator[tuple[str, str]]:
    spec = ingress.get("spec") or {}
    ruled = [each.get("host") or "" for each in spec.get("rules") or ()]
    yield from (("spec.rules", each) for each in ruled)
    for entry in spec.get("tls") or ():
        yield from (("spec.tls", each.lower()) for each in entry.get("hosts") or ruled or [""])
