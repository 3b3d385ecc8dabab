"""A machine on which Kubernetes' kubelet and kube-proxy cannot change the host.

They would set sysctls and module parameters that no namespace covers, and create and empty cgroups
at the root. So they see those files read-only, and a cgroup of the test as the root.
"""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.machines.lan import Machine
from tests.waiting import eventually

SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}
"""What the kubelet wants to find."""
FLAGS = {
    "kubelet": "--protect-kernel-defaults --fail-swap-on=false --eviction-hard= "
    "--image-gc-high-threshold=100 --resolv-conf=",
    "kube-proxy": "--conntrack-max-per-core=0",
    "containerd": "--config /mnt/containerd.toml",
}
CGROUPS = Path("/sys/fs/cgroup")


@contextlib.contextmanager
def confined(machine: Machine, search_path: str) -> Iterator[None]:
    """Put wrappers of the three programs in the machine's `~/bin`. It is powered off afterwards."""
    before, cgroups = _host_settings(), dict(_own_cgroups())
    try:
        _cover_files(machine)
        for mount, own in cgroups.items():
            _create(own)
            _create(own / "init")
            machine.root(f"mount --bind {own} {mount}")
        each = f"for each in {' '.join(map(str, cgroups))}; do echo 0 >$each"
        machine.root(
            f"""{each}/cgroup.procs; done
            touch /run/cgroups; unshare --cgroup=/run/cgroups true; mount --make-rshared /"""
        )
        (machine.home / "bin").mkdir()
        for name, flags in FLAGS.items():
            wrapper = machine.home / "bin" / name
            wrapper.write_text(
                f"#!/bin/sh -e\n{each}/init/cgroup.procs; done\n"
                f'PATH={search_path} exec nsenter --cgroup=/run/cgroups {name} {flags} "$@"\n'
            )
            wrapper.chmod(0o755)
        yield
    finally:
        machine.power_off()
        eventually(lambda: all(map(_remove, cgroups.values())), 60, lambda: "empty cgroups")
    assert _host_settings() == before


def _cover_files(machine: Machine) -> None:
    machine.root(
        """for each in /proc/sys/vm /proc/sys/kernel /sys/module; do
            mount --bind -o ro $each $each
        done
        for each in /etc /usr/libexec; do
            mkdir -p /run/upper$each /run/work$each
            layers=lowerdir=$each,upperdir=/run/upper$each,workdir=/run/work$each
            mount -t overlay -o $layers none $each
        done
        mkdir -p /etc/cni
        for each in /etc/cni /var/lib /var/log; do
            mkdir -p /mnt$each; mount --bind /mnt$each $each
        done"""
    )
    for name, value in SYSCTLS.items():
        machine.root(f"f=$(mktemp -p /run); echo {value} >$f; mount --bind $f /proc/sys/{name}")


def _host_settings() -> dict[Path, str]:
    files = [Path("/proc/sys", name) for name in (*SYSCTLS, "net/netfilter/nf_conntrack_max")]
    files += Path("/sys/module/nf_conntrack/parameters").glob("*")
    roots = dict.fromkeys([*CGROUPS.glob("kubepods"), *CGROUPS.glob("*/kubepods")], "")
    return roots | {file: file.read_text() for file in files if file.exists()}


def _own_cgroups() -> Iterator[tuple[Path, Path]]:
    """Yield the mount point of each hierarchy, and a new cgroup in it."""
    name = f"podling-test-{os.getpid()}"
    if (CGROUPS / "cgroup.controllers").exists():
        yield CGROUPS, CGROUPS / name  # Below one with processes, it would get no controllers.
        return
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if (mount := CGROUPS / (controllers.removeprefix("name=") or "unified")).exists():
            yield mount, mount / path[1:] / name


def _create(cgroup: Path) -> None:
    cgroup.mkdir()
    for name in ("cpuset.cpus", "cpuset.mems"):
        if (cgroup / name).exists() and (cgroup.parent / name).exists():
            (cgroup / name).write_text((cgroup.parent / name).read_text())


def _remove(cgroup: Path) -> bool:
    subprocess.run(["find", cgroup, "-type", "d", "-delete"], capture_output=True, check=False)
    return not cgroup.exists()
