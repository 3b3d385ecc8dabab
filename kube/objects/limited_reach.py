"""The annotations that say what of its machine a pod can reach. Pure.

A project that an earlier release deployed may rely on the machine's files and servers, and an
upgrade must not take it down. So its pods keep their reach until a deploy marks their template.
"""

from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import CONFINED, LIMITED

MACHINE_PORTS: Final = "podling.io/machine-ports"
"""The annotation of a Namespace with the ports of the machine's servers that its user's pods may
call, with commas between them. Admission copies it to each such pod."""
ALL_PORTS: Final = "all"


def is_of_earlier_deploy(pod: Object, namespace: str) -> bool:
    """Whether a pod or template is a project's, and was written before the limits existed."""
    notes, spec = meta.annotations(pod), pod.get("spec") or {}
    # A chart may have the same label, but hardly both of these fields as well.
    is_deployed = (
        meta.labels(pod).get("app.kubernetes.io/instance") == namespace
        and spec.get("automountServiceAccountToken") is False
        and spec.get("enableServiceLinks") is False
    )
    return LIMITED not in notes and (is_deployed or CONFINED in notes)


def machine_ports(namespace: Object) -> str:
    """Return a Namespace's MACHINE_PORTS in its shortest form. A malformed part allows nothing."""
    words = meta.annotations(namespace).get(MACHINE_PORTS, "").replace(",", " ").split()
    if words == [ALL_PORTS]:
        return ALL_PORTS
    ports = {int(each) for each in words if each.isdecimal() and len(each) <= 5}
    return ",".join(str(each) for each in sorted(ports) if 0 < each < 1 << 16)
