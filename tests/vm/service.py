"""A cluster on the emulated machine that `podling install` has made a service."""

import contextlib

from tests import manifests
from tests.vm.machine import PATIENCE, Machine

DIARY = (
    "trap 'echo stopped >>$0; exit' TERM; echo started >>$0; while true; do sleep 5 & wait; done"
)
"""A script that notes each start and each orderly stop in the file that is its argument."""


def diary_pod(name, volume, *, mount=None, **container):
    """Return a pod that keeps a diary in the file NAME of `volume`, which it sees at /mnt."""
    return manifests.pod(
        name,
        command=["sh", "-c", DIARY, f"/mnt/{name}"],
        volumeMounts=[{"name": "data", "mountPath": "/mnt", **(mount or {})}],
        container=container,
        volumes=[{"name": "data", **volume}],
    )


class Service:
    def __init__(self, machine: Machine, user: str):
        self.machine = machine
        self.user = user
        self.systemctl = "systemctl" if user == "root" else "systemctl --user"

    def run(self, command):
        return self.machine.run(command, self.user)

    def until(self, command):
        self.machine.until(command, self.user)

    def state(self):
        return self.run(f"{self.systemctl} show --value --property=ActiveState podling")

    def control_groups(self):
        """Return the cgroups of the cluster's processes and of its pods."""
        found = f"pgrep -u {self.user} -f '[.]podling|[e]cho started'"
        return self.run(f"for p in $({found}); do cat /proc/$p/cgroup; done 2>&-; true").split()


@contextlib.contextmanager
def installed(machine: Machine, user: str):
    service = Service(machine, user)
    if user != "root":
        machine.run(f"loginctl enable-linger {user}")
    try:
        service.run(f"podling up --replicas 1 --nodes 1 --timeout {PATIENCE}")
        service.run("podling install")
        yield service
    finally:
        service.run("podling down --purge")
