"""The commands that prepare a distribution for clusters without root, for `podling doctor`."""

import contextlib
import platform
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Self

from podling.cluster.user_ids import subordinate_ids

_NAMESPACE_SYSCTLS: Final = {
    "kernel.apparmor_restrict_unprivileged_userns": ("1", "0"),
    "kernel.unprivileged_userns_clone": ("0", "1"),
    "user.max_user_namespaces": ("0", "15000"),
}
"""For each sysctl, the value that forbids user namespaces and one that allows them."""
_SYSCTL_FILE: Final = "/etc/sysctl.d/60-podling.conf"


@dataclass(frozen=True, slots=True)
class System:
    """The facts about an operating system that decide which commands it needs."""

    distributions: tuple[str, ...] = ()
    """`ID` and `ID_LIKE` of os-release(5)."""
    kernel: str = ""
    sysctls: Mapping[str, str] = field(default_factory=dict)
    has_newuidmap: bool = False

    @classmethod
    def detect(cls) -> Self:
        release, sysctls = {}, {}
        with contextlib.suppress(OSError):
            release = platform.freedesktop_os_release()
        for name in _NAMESPACE_SYSCTLS:
            with contextlib.suppress(OSError):
                sysctls[name] = Path("/proc/sys", *name.split(".")).read_text().strip()
        names = release.get("ID", ""), *release.get("ID_LIKE", "").split()
        return cls(names, platform.release(), sysctls, bool(shutil.which("newuidmap")))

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
        if not commands:
            return "run the cluster as root; in a container, use --privileged"
        return " && ".join([*commands, f"sudo sysctl -p {_SYSCTL_FILE}"])

    def grant_ids(self, problem: str) -> str:
        """Return how to get subordinate IDs. `problem` is the message of `IdsUnavailable`."""
        steps = [] if self.has_newuidmap else [self.install("uidmap", "shadow-utils")]
        if subordinate_ids.UID_FILE in problem or subordinate_ids.GID_FILE in problem:
            steps.append(subordinate_ids.usermod_command())
        commands = " && ".join(steps) or self.install("uidmap", "shadow-utils", "reinstall")
        if problem.startswith("the range "):  # Another range beside it would not help.
            return f"remove that range from the file, then: {commands}"
        return commands

    def enable_systemd(self) -> str:
        """Return how to get systemd on WSL 2, where it is optional, or "" on other systems."""
        if "microsoft" not in self.kernel:
            return ""
        return (
            r"if WSL does not run systemd: printf '[boot]\nsystemd=true\n' | "
            "sudo tee -a /etc/wsl.conf && wsl.exe --shutdown"
        )


def has_network_helper() -> bool:
    return any(map(shutil.which, ("pasta", "slirp4netns")))
