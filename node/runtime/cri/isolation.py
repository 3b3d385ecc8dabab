"""Converts CRI security contexts and mounts into namespace and root file system specs. Pure."""

import json
import re
from collections.abc import Collection
from dataclasses import replace
from pathlib import PurePath
from typing import Final

from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.isolation_levels import MASKED_PATHS, READ_ONLY_PATHS, Feature, sysctl_feature
from podling.node.runtime.cri import pod_files
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.shim.isolation import mount_plan
from podling.node.runtime.shim.protocol import Bind, Pids, Propagation, Root, SandboxSpec

HOME: Final = "/pod"
"""Home and working directory of a container that runs on the node's files."""

_IPC_SYSCTL = re.compile(r"kernel\.(shm|msg|sem)\w*|fs\.mqueue\.\w+")
_NET_SYSCTL = re.compile(r"net(\.\w[\w/-]*)+")
_PROPAGATION: Final[dict[int, Propagation]] = {
    cri.PROPAGATION_PRIVATE: "private",
    cri.PROPAGATION_HOST_TO_CONTAINER: "slave",
    cri.PROPAGATION_BIDIRECTIONAL: "shared",
}
_PIDS: Final[dict[int, Pids]] = {cri.POD: "pod", cri.CONTAINER: "container", cri.NODE: "node"}


def check_sandbox(config: cri.PodSandboxConfig, lacking: Collection[str]) -> None:
    """Raise CriError if a sandbox would change the node, or get less isolation than it requests."""
    options = config.linux.security_context.namespace_options
    users = options.userns_options
    if options.HasField("userns_options") and users.mode != cri.NODE:
        if Feature.USER_NAMESPACE in lacking:
            raise CriError("invalid_argument", "a user namespace (hostUsers: false) needs root")
        starts = [[each.container_id for each in ids] for ids in (users.uids, users.gids)]
        if users.mode != cri.POD or starts != [[0], [0]] or not _mapped_ids(users):
            text = "a user namespace needs mode POD, and one range from 0 for users and for groups"
            raise CriError("invalid_argument", text)
    for name in config.linux.sysctls:
        of_ipc = _IPC_SYSCTL.fullmatch(name) and options.ipc != cri.NODE
        of_network = _NET_SYSCTL.fullmatch(name) and options.network != cri.NODE
        if not of_ipc and not of_network:
            raise CriError("invalid_argument", f'sysctl "{name}" is not namespaced for this pod')


def check_container(config: cri.ContainerConfig, sandbox: SandboxRecord) -> None:
    """Raise CriError if a container's settings conflict, or a restriction cannot be applied."""
    security = config.linux.security_context
    has_user = security.HasField("run_as_user") or security.run_as_username
    problems = {
        "runAsGroup requires runAsUser or a user name": security.HasField("run_as_group")
        and not has_user,
        'isolation level "process" has no read-only root file system': (
            security.readonly_rootfs and not sandbox.isolated
        ),
        "AppArmor profiles are not supported": (
            security.apparmor.localhost_ref or security.apparmor_profile.startswith("localhost/")
        ),
        "a recursive read-only mount must be read-only and private": any(
            mount.recursive_read_only and (mount.propagation or not mount.readonly)
            for mount in config.mounts
        ),
        "an image volume must be read-only and have no host path": any(
            mount.image.image and (mount.host_path or not mount.readonly) for mount in config.mounts
        ),
    }
    for problem in filter(problems.get, problems):
        raise CriError("invalid_argument", problem)


def sandbox_spec(
    config: cri.PodSandboxConfig, network: str, lacking: Collection[str]
) -> SandboxSpec:
    """Return the shim's spec of a sandbox; `network` is the path of its network namespace, if any.

    Sysctls that need a `lacking` feature are left out; the kubelet reports them.
    """
    options = config.linux.security_context.namespace_options
    sysctls = {
        name: value
        for name, value in config.linux.sysctls.items()
        if sysctl_feature(name) not in lacking and (network or _IPC_SYSCTL.fullmatch(name))
    }
    spec = SandboxSpec(
        config.hostname, network, options.ipc == cri.NODE, options.pid == cri.POD, sysctls
    )
    users = options.userns_options
    if users.mode == cri.POD and (count := _mapped_ids(users)):
        uid, gid = users.uids[0].host_id, users.gids[0].host_id
        return replace(spec, mapped_ids=count, host_uid=uid, host_gid=gid)
    return spec


def _mapped_ids(users: cri.UserNamespace) -> int:
    return min((each.length for each in (*users.uids, *users.gids)), default=0)


def pids(config: cri.ContainerConfig, sandbox: SandboxRecord) -> Pids:
    """Return the PID namespace that a container gets; POD, CRI's default, means the sandbox's."""
    if not sandbox.isolated:
        return "node"
    own = config.linux.security_context.namespace_options
    if own.pid == cri.TARGET and own.target_id:
        return "target"
    of_pod = sandbox.config.linux.security_context.namespace_options
    return _PIDS.get(of_pod.pid if own.pid == cri.POD else own.pid, "container")


def root(record: ContainerRecord, sandbox: SandboxRecord, folder: PurePath) -> Root:
    """Return the spec of a container's root file system; `folder` is its sandbox's directory."""
    security = record.config.linux.security_context
    privileged = security.privileged
    users = sandbox.config.linux.security_context.namespace_options.userns_options
    # `procMount: Unmasked` sends no paths, and requires a user namespace. crictl sends none either.
    own_users = users.mode == cri.POD and _mapped_ids(users)
    masked, read_only = ((), ()) if own_users else (MASKED_PATHS, READ_ONLY_PATHS)
    return Root(
        changes=str(folder / f"changes-{record.id}"),
        layers=record.image.layers if record.image else (),
        home="" if record.image else HOME,
        read_only=security.readonly_rootfs,
        writable_paths=record.image.volumes if record.image else (),
        privileged=privileged,
        masked_paths=() if privileged else tuple(security.masked_paths or masked),
        read_only_paths=() if privileged else tuple(security.readonly_paths or read_only),
    )


def binds(record: ContainerRecord, sandbox: SandboxRecord, folder: PurePath) -> tuple[Bind, ...]:
    """Return a container's bind mounts: volumes, devices, and sandbox files that no volume
    replaces.
    """
    config = record.config
    layered = json.loads(config.annotations.get(container_notes.COPY_ON_WRITE, "[]"))
    found = [
        Bind(
            mount.image_sub_path if mount.image.image else mount.host_path,
            mount.container_path,
            mount.readonly,
            mount.recursive_read_only,
            _PROPAGATION[mount.propagation],
            tuple(record.image_volumes.get(mount.container_path, ())),
            copy_on_write=mount.container_path in layered,
        )
        for mount in config.mounts
    ]
    found += [Bind(each.host_path, each.container_path, device=True) for each in config.devices]
    taken = {bind.target for bind in found if bind.target != "/etc" or bind.read_only}
    read_only = config.linux.security_context.readonly_rootfs
    for name in pod_files.NAMES if sandbox.isolated else ():
        if not taken & {"/etc", f"/etc/{name}"}:
            found.append(Bind(str(folder / name), f"/etc/{name}", read_only))
    # Here rather than in the shim, which may be older: it keeps running through an upgrade.
    return tuple(mount_plan.without_repeats(found))
