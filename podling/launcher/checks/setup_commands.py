"""The remedies for a machine's limits, as they fit its distribution, container or pod."""

import contextlib
import os
import platform
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Literal, Self

from podling.cluster.user_ids import subordinate_ids
from podling.node.runtime.cgroups import delegation
from podling.node.runtime.shim.protocol import OTHER_LISTENER

RESTART: Final = "podling down; podling up"
_CONTAINER_MARKS: Final = ("/.dockerenv", "/run/.containerenv")
_NAMESPACE_SYSCTLS: Final = {
    "kernel.apparmor_restrict_unprivileged_userns": ("1", "0"),
    "kernel.unprivileged_userns_clone": ("0", "1"),
    "user.max_user_namespaces": ("0", "15000"),
}
"""For each sysctl, the value that forbids user namespaces and one that allows them."""
_SYSCTL_FILE: Final = "/etc/sysctl.d/60-podling.conf"
ALLOW_WEB_PORTS: Final = (
    f"echo net.ipv4.ip_unprivileged_port_start=80 | sudo tee -a {_SYSCTL_FILE} && "
    f"sudo sysctl -p {_SYSCTL_FILE}"
)


@dataclass(frozen=True, slots=True)
class System:
    """The facts about an operating system that decide which commands it needs."""

    distributions: tuple[str, ...] = ()
    """`ID` and `ID_LIKE` of os-release(5)."""
    kernel: str = ""
    sysctls: Mapping[str, str] = field(default_factory=dict)
    has_newuidmap: bool = False
    has_network_helper: bool = False
    is_root: bool = False
    place: Literal["machine", "container", "pod"] = "machine"

    @classmethod
    def detect(cls) -> Self:
        release, sysctls = {}, {}
        with contextlib.suppress(OSError):
            release = platform.freedesktop_os_release()
        for name in _NAMESPACE_SYSCTLS:
            with contextlib.suppress(OSError):
                sysctls[name] = Path("/proc/sys", *name.split(".")).read_text().strip()
        names = release.get("ID", ""), *release.get("ID_LIKE", "").split()
        return cls(
            names,
            platform.release(),
            sysctls,
            has_newuidmap=bool(shutil.which("newuidmap")),
            has_network_helper=has_network_helper(),
            is_root=os.geteuid() == 0,
            place=_place(),
        )

    def gain_privileges(self) -> str:
        """Return how to run the cluster with all of root's privileges."""
        user = "" if self.is_root else "as root and "
        if self.place == "pod":
            return f"run the pod around Podling {user}with `privileged: true`"
        if self.place == "container":
            return f"start the container {user}with --privileged"
        if self.is_root:
            return "give root all its capabilities; in a container, use --privileged"
        return "run the cluster as root"

    def add_capabilities(self, *names: str) -> str:
        if self.place == "pod":
            return f"add {' and '.join(names)} to the capabilities of the pod around Podling"
        flags = " ".join(f"--cap-add {name}" for name in names)
        if self.place == "container":
            return f"start the container with {flags}"
        return self.gain_privileges()

    def install(self, debian: str, fedora: str, verb: str = "install") -> str:
        """Return the command that installs a package, given its name in both families."""
        if "debian" in self.distributions:
            return f"sudo apt {verb} {debian}"
        if "fedora" in self.distributions:
            return f"sudo dnf {verb} {fedora}"
        return f"{verb} your distribution's package (Debian: {debian}; Fedora: {fedora})"

    def allow_namespaces(self) -> str:
        """Return how to allow user namespaces, now and after a reboot."""
        if self.kernel.endswith("-Microsoft"):
            return "WSL 1 has no namespaces; in Windows, run: wsl --set-version DISTRIBUTION 2"
        commands = [
            f"echo {name}={allowing} | sudo tee -a {_SYSCTL_FILE}"
            for name, (forbidding, allowing) in _NAMESPACE_SYSCTLS.items()
            if self.sysctls.get(name) == forbidding
        ]
        if not commands or self.place != "machine":
            return self.gain_privileges()
        return " && ".join([*commands, f"sudo sysctl -p {_SYSCTL_FILE}", RESTART])

    def allow_redirection(self, reason: str) -> str:
        """Return how to let the shim redirect sockets. `reason` is the error of its trial."""
        if reason == OTHER_LISTENER and "microsoft" in self.kernel:
            return (
                "WSL's mirrored networking causes this; set networkingMode=NAT in .wslconfig in "
                f"your Windows profile and run `wsl.exe --shutdown`, or {self.gain_privileges()}"
            )
        if reason == OTHER_LISTENER:
            return (
                "start Podling outside of the program that intercepts system calls (on WSL, turn "
                f"off mirrored networking), or {self.gain_privileges()}"
            )
        if reason.startswith("seccomp"):
            return f"use Linux 5.9 or newer, and not gVisor, or {self.gain_privileges()}"
        return self.add_capabilities("SYS_PTRACE")

    def allow_low_ports(self) -> str:
        setting = "net.ipv4.ip_unprivileged_port_start=53"
        return {
            "machine": f"sudo sysctl {setting}, or {self.gain_privileges()}",
            "container": f"start the container with --sysctl {setting}",
            "pod": f"give the pod around Podling the sysctl {setting}",
        }[self.place]

    def private_network(self, way: str) -> str:
        """Return how to get a cluster whose pods have network namespaces, given the way in which
        nodes create mount namespaces now.
        """
        if way == "none" or (way == "user" and self.is_root):
            return self.allow_namespaces()
        commands = "podling up --network private"
        if not self.is_root and not self.has_network_helper:
            commands = f"{self.install('passt', 'passt')} && {commands}"
        first = "first get subordinate IDs, and then " if way == "user" else ""
        where = "" if self.is_root else " of one machine"
        return f"{first}create a new cluster{where} with: {commands}"

    def grant_ids(self, problem: str) -> str:
        """Return how to get subordinate IDs. `problem` is the message of `IdsUnavailable`."""
        if self.is_root:
            return self.gain_privileges()
        steps = [] if self.has_newuidmap else [self.install("uidmap", "shadow-utils")]
        if subordinate_ids.UID_FILE in problem or subordinate_ids.GID_FILE in problem:
            steps.append(subordinate_ids.usermod_command())
        commands = " && ".join(steps) or self.install("uidmap", "shadow-utils", "reinstall")
        if problem.startswith("the range "):  # Another range beside it would not help.
            return f"remove that range from the file, then: {commands}"
        return commands

    def delegate_cgroups(self, cause: str = "") -> str:
        """Return how to get cgroups that enforce the limits of pods, given why there are none."""
        if self.place != "machine":
            return self.gain_privileges()
        if self.is_root:
            return "mount /sys/fs/cgroup writable, with the controllers cpu, memory and pids"
        bus = self.install("dbus-user-session", "dbus-broker")
        steps = {
            delegation.ONLY_V1: "boot with systemd.unified_cgroup_hierarchy=1 cgroup_no_v1=all",
            delegation.NO_SYSTEMD: "boot with systemd",
            delegation.NO_USER_MANAGER: "start your systemd instance: "
            f"sudo loginctl enable-linger $(id -un) && {RESTART}",
            delegation.NO_USER_BUS: f"give your systemd instance a bus: {bus}, and reboot",
            delegation.NOT_DELEGATED: "set `Delegate=cpu memory pids` for user@.service",
        }
        fitting = (step for known, step in steps.items() if known in cause)
        step = next(fitting, "start it from a login of your own, as with ssh")
        remedy = f"{self.gain_privileges()}, or {step}"
        if "microsoft" in self.kernel:
            remedy += (
                r"; if WSL does not run systemd: printf '[boot]\nsystemd=true\n' | "
                "sudo tee -a /etc/wsl.conf && wsl.exe --shutdown"
            )
        return remedy


def _place() -> Literal["machine", "container", "pod"]:
    """Guess where Podling runs. This only chooses the words of a remedy."""
    if "KUBERNETES_SERVICE_HOST" in os.environ:
        return "pod"
    is_marked = "container" in os.environ or any(map(os.path.exists, _CONTAINER_MARKS))
    return "container" if is_marked else "machine"


def has_network_helper() -> bool:
    return any(map(shutil.which, ("pasta", "slirp4netns")))
