"""A cluster on the emulated machine that `podling install` has made a service."""

import contextlib
import json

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

    def up(self):
        self.run(f"podling up --timeout {PATIENCE}")

    def show(self, name):
        return self.run(f"{self.systemctl} show --value --property={name} podling")

    def pid(self, process):
        return json.loads(self.run(f"cat .podling/run/{process}.lock"))["pid"]

    def kill_and_wait_for(self, process):
        pid = self.pid(process)
        self.run(f"kill -KILL {pid}")
        self.until(f"grep pid .podling/run/{process}.lock | grep -vw {pid}")

    def start_pod(self):
        """Start the pod `web`, which has limits and keeps its diary in ~/diaries."""
        home = self.run("mkdir -p diaries && : >diaries/web && echo $HOME")
        limits = {"limits": {"memory": "64Mi", "cpu": "500m"}}
        pod = diary_pod("web", {"hostPath": {"path": f"{home}/diaries"}}, resources=limits)
        self.machine.apply(pod, user=self.user)
        self.wait_until_well()

    def limited_process(self):
        """Return the PID of `web`, after checking that its cgroup has the pod's limits."""
        pid = self.run("pgrep --oldest -f '^[a-z/]*sh -c trap'")
        group = f"/sys/fs/cgroup$(cut -d: -f3 /proc/{pid}/cgroup)"
        limits = self.run(f"cd {group} && cat memory.max cpu.max")
        assert limits.splitlines() == [str(64 * 2**20), "50000 100000"]
        return pid

    def wait_until_well(self):
        self.until("tail -1 diaries/web | grep started")
        self.until("podling status --check")
        assert self.show("ActiveState") == "active"
        groups = self.control_groups()
        assert groups
        assert all("/podling.service" in group for group in groups)

    def assert_has_stopped(self):
        assert self.run("cat diaries/web") == "stopped"
        assert self.show("ActiveState") == "inactive"
        assert not self.control_groups()
        assert not self.run("grep -F .podling /proc/mounts || true")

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
        service.run("podling down --purge && podling uninstall")
