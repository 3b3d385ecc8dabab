"""Writes the OCI bundle of a place: its root directory and its configuration for runc.

The machine's programs, this checkout and its Python appear under overlays, so that nothing changes
them. runc mounts everything in the container's namespace, so the bundle is safe to delete.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.places import gateway, seccomp_profiles
from tests.places.catalog import Place

CHECKOUT = Path(__file__).resolve().parents[2]
SYSTEM = [Path("/", name) for name in ("bin", "etc", "lib", "lib64", "sbin", "usr", "var")]
PATH = f"{Path(sys.executable).parent}:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
REGISTRY_VARIABLES = re.compile(
    r"(?i)(https?|no)_proxy|SSL_CERT_FILE|NODE_EXTRA_CA_CERTS|PIP_INDEX_URL"
)
LISTENER_SOCKET = "listener"
HOME_OPTIONS = {"shared-server": "bind,noexec,nosuid,nodev", "network-home": "bind"}
"""The places whose home is the bundle's directory `home`, and the options of its mount."""
LATIN_1 = "de_DE.ISO-8859-1"
DOCKER_CAPABILITIES = (
    "CAP_AUDIT_WRITE", "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL",
    "CAP_MKNOD", "CAP_NET_BIND_SERVICE", "CAP_NET_RAW", "CAP_SETFCAP", "CAP_SETGID", "CAP_SETPCAP",
    "CAP_SETUID", "CAP_SYS_CHROOT",
)  # fmt: skip
ROOT_CAPABILITIES = {
    2: "CAP_DAC_READ_SEARCH", 12: "CAP_NET_ADMIN", 14: "CAP_IPC_LOCK", 19: "CAP_SYS_PTRACE",
    21: "CAP_SYS_ADMIN", 23: "CAP_SYS_NICE", 24: "CAP_SYS_RESOURCE",
}  # fmt: skip
"""What real root adds, by number. Those for the kernel's modules, clock and the like stay out."""
TUN = {"type": "c", "major": 10, "minor": 200}
DOCKER_PATHS = {
    "maskedPaths": ["/proc/acpi", "/proc/kcore", "/proc/keys", "/proc/timer_list", "/sys/firmware"],
    "readonlyPaths": ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"],
}
DOCKER_SYSCTLS = {
    "net.ipv4.ip_unprivileged_port_start": "0",
    "net.ipv4.ping_group_range": "0 2147483647",
}


def write(bundle: Path, place: Place, shared: Sequence[Path], *, online: bool) -> None:
    _make_root(bundle / "root", place)
    mounts = [
        *_kernel_mounts(place),
        *([_home_overlay(bundle, place)] if place.is_lived_in else []),
        *([_special_home(bundle, place)] if place.name in HOME_OPTIONS else []),
        *(_overlay(bundle, directory) for directory in _borrowed_directories()),
        *(_mount(directory, "bind", "bind", directory) for directory in shared),
    ]
    if place.name == "shared-server":
        locale = ["localedef", "-i", "de_DE", "-f", "ISO-8859-1", bundle / "root/opt" / LATIN_1]
        subprocess.run(locale, check=True)
    for name, text in _etc_files(place, online=online).items():
        (bundle / "upper/etc" / name).write_text(text)
    configuration = {
        "ociVersion": "1.0.2",
        "hostname": place.name,
        "root": {"path": "root"},
        "mounts": mounts,
        "process": _process(place, shared[0] if shared else CHECKOUT, online=online),
        "linux": _limits(bundle, place, online=online),
    }
    (bundle / "config.json").write_text(json.dumps(configuration))


def _make_root(root, place):
    for name in ("home", "mnt", "opt", "root", "run", "srv", "tmp"):
        (root / name).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    for link in filter(Path.is_symlink, SYSTEM):
        (root / link.name).symlink_to(link.readlink())
    if place.is_container:
        (root / ".dockerenv").touch()
    if place.home:
        home = root / place.home.lstrip("/")
        home.mkdir(exist_ok=True)
        os.chown(home, place.user, place.user)


def _etc_files(place, *, online):
    resolver = f"nameserver {gateway.ADDRESS if place.is_lived_in else '127.0.0.1'}\n"
    files = {
        "hosts": f"127.0.0.1 localhost\n::1 localhost\n127.0.1.1 {place.name}\n",
        "resolv.conf": Path("/etc/resolv.conf").read_text() if online else resolver,
    }
    if place.user and place.home:
        account = f"user:x:{place.user}:{place.user}::{place.home}:/bin/bash\n"
        files["passwd"] = account + Path("/etc/passwd").read_text()
    return files


def _borrowed_directories():
    system = [path for path in SYSTEM if path.is_dir() and not path.is_symlink()]
    wanted = {*system, CHECKOUT, Path(sys.prefix), Path(sys.base_prefix)}
    return sorted(path for path in wanted if wanted.isdisjoint(path.parents))


def _overlay(bundle, directory):
    upper = bundle / "upper" / directory.relative_to("/")
    work = bundle / "work" / directory.relative_to("/")
    upper.mkdir(parents=True)
    work.mkdir(parents=True)
    return _mount(directory, "overlay", f"lowerdir={directory},upperdir={upper},workdir={work}")


def _home_overlay(bundle, place):
    layers = {name: bundle / "home" / name for name in ("lowerdir", "upperdir", "workdir")}
    for directory in layers.values():
        directory.mkdir(parents=True)
    os.chown(layers["upperdir"], place.user, place.user)
    return _mount(place.home, "overlay", ",".join(f"{key}={path}" for key, path in layers.items()))


def _special_home(bundle, place):
    (bundle / "home").mkdir()
    os.chown(bundle / "home", place.user, place.user)
    return _mount(place.home, "bind", HOME_OPTIONS[place.name], bundle / "home")


def _kernel_mounts(place):
    shared_memory = "noexec,size=64m" if place.is_container else "size=50%"
    cgroups = "rw" if place.is_privileged else "ro"
    return [
        _mount("/proc", "proc", "nosuid,nodev,noexec"),
        _mount("/dev", "tmpfs", "nosuid,mode=755,size=64m"),
        _mount("/dev/pts", "devpts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5"),
        _mount("/dev/shm", "tmpfs", f"nosuid,nodev,mode=1777,{shared_memory}"),
        _mount("/sys", "sysfs", "nosuid,nodev,noexec,ro"),
        _mount("/sys/fs/cgroup", "cgroup", f"nosuid,nodev,noexec,{cgroups}"),
    ]


def _mount(target, kind, options, source=None):
    return {
        "destination": str(target),
        "type": kind,
        "source": str(source or kind),
        "options": options.split(","),
    }


def _process(place, directory, *, online):
    kept = filter(REGISTRY_VARIABLES.fullmatch, os.environ) if online else ()
    locale = ["LOCPATH=/opt", f"LANG={LATIN_1}"] if place.name == "shared-server" else []
    sets = ("bounding",) if place.user else ("bounding", "effective", "permitted")
    # Process 1 ends with its input, and takes all others with it. Only a shell reaps orphans.
    first = "echo started; exec cat" if place.is_container else "echo started; cat; exit"
    return {
        "args": ["bash", "-c", first],
        "cwd": str(directory),
        "env": [f"PATH={PATH}", *locale, *(f"{name}={os.environ[name]}" for name in kept)],
        "user": {"uid": place.user, "gid": place.user},
        "capabilities": dict.fromkeys(sets, _capabilities(place)),
    }


def _capabilities(place):
    if not place.is_privileged:
        return DOCKER_CAPABILITIES
    held = int(re.search(r"CapEff:\s(\w+)", Path("/proc/self/status").read_text())[1], 16)
    added = (name for number, name in ROOT_CAPABILITIES.items() if held >> number & 1)
    return (*DOCKER_CAPABILITIES, *added)


def _limits(bundle, place, *, online):
    namespaces = ["ipc", "mount", "pid", "uts"] + ([] if online else ["network"])
    limits = {
        "namespaces": [{"type": kind} for kind in namespaces],
        "resources": {"devices": [{"allow": False, "access": "rwm"}]},
    }
    if place.is_lived_in and not place.is_container:
        limits["namespaces"].append({"type": "cgroup"})
        limits["resources"]["devices"].append(TUN | {"allow": True, "access": "rwm"})
        return limits | {"devices": [TUN | {"path": "/dev/net/tun", "fileMode": 0o666}]}
    if place.name in HOME_OPTIONS:
        return limits
    if place.name == "ubuntu":
        return limits | {"seccomp": seccomp_profiles.like_ubuntu()}
    if place.name == "wsl-mirrored":
        return limits | {"seccomp": seccomp_profiles.with_listener(bundle / LISTENER_SOCKET)}
    profile = seccomp_profiles.like_docker(DOCKER_CAPABILITIES)
    return limits | DOCKER_PATHS | {"seccomp": profile, "sysctl": {} if online else DOCKER_SYSCTLS}
