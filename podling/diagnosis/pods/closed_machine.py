"""Containers of a project's user that fail because the machine's servers are closed to them."""

import re
from typing import Final

from podling.diagnosis.findings import Finding
from podling.diagnosis.pods.containers import Container
from podling.diagnosis.wording import kubectl
from podling.kube.objects import meta
from podling.kube.objects.limited_reach import ALL_PORTS, MACHINE_PORTS
from podling.kube.objects.project_users import CONFINED, LIMITED

_LINES: Final = 40
"""How far from the end of a log a refused call still explains a failure."""
_REFUSED: Final = re.compile(r"refused", re.IGNORECASE)
_MACHINE: Final = re.compile(
    r"(?:host\.podling\.internal|\b\d+\.\d+\.253\.1\b)(?:.{0,30}?(?::|port\W{1,2})(\d{1,5})\b)?"
)


def find(container: Container, *, of_last_end: bool) -> Finding | None:
    """Explain a container that is known to fail, if its log shows such a call."""
    pod = container.case.pod
    notes = meta.annotations(pod)
    allowed = [*filter(None, notes.get(MACHINE_PORTS, "").split(","))]
    if CONFINED not in notes or LIMITED not in notes or ALL_PORTS in allowed:
        return None
    lines = container.log(of_last_end)[-_LINES:]
    called = next(filter(None, map(_MACHINE.search, reversed(lines))), None)
    if not called or called[1] in allowed or not any(map(_REFUSED.search, lines)):
        return None
    setting = f"{MACHINE_PORTS}={','.join([*allowed, called[1] or 'PORT'])}"
    command = kubectl("", "annotate", "--overwrite", "namespace", meta.namespace(pod), setting)
    return container.case.finding(
        "machine-closed",
        f"fails: its {container} calls a server of the machine, which a project's user may not",
        f"An administrator can allow that port for the pods that are created afterwards: {command}",
        [f"log: {called.string}"],
    )
