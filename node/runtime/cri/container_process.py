"""Turns a container's CRI configuration into the specification of its process. Pure."""

import contextlib
import json
import re
import signal
from collections.abc import Mapping
from pathlib import PurePath

from podling.node import container_notes, os_text
from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import substitute
from podling.node.runtime.cri import isolation, linux_capabilities, machine_access, pod_files
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.official_images.relocation import Relocation
from podling.node.runtime.shim.protocol import ExecSpec, ProcessSpec

DEFAULT_ENVIRONMENT: Mapping[str, str] = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
}

TERMINAL: Mapping[str, str] = {"TERM": "xterm"}
"""The environment variables that are added for a process with a terminal."""

AWAIT_ATTACH = "podling.io/await-attach"
"""The annotation of a pod whose first attached client must miss no output, which is not logged."""
DIRECT_CALLS = "podling.io/direct-calls"
"""The annotation that names the system calls of a pod that are not intercepted."""
_MAY_BE_DIRECT = ("getsockname", "recvmsg")
"""No NetworkPolicy depends on these."""


def process_spec(
    record: ContainerRecord,
    sandbox: SandboxRecord,
    folder: PurePath,
    environment: Mapping[str, str],
) -> ProcessSpec:
    """Return the process specification of a container; `folder` is its sandbox's directory.

    `environment` holds the variables that every container of the node gets. Raises CriError.
    """
    security = record.config.linux.security_context
    # In the node's network namespace they would capture and forge all of the machine's packets.
    raw_sockets = sandbox.has_network_namespace or sandbox.host_network
    # The rules that keep a project's user from the machine know a pod by its source address.
    raw_sockets = raw_sockets and not machine_access.is_limited(sandbox)
    servers, notes = sandbox.config.dns_config.servers, record.config.annotations
    return ProcessSpec(
        argv=record.argv,
        env=environment_of(record, sandbox, folder, environment),
        cwd=working_folder(record, sandbox, folder),
        log_path=record.log_path,
        sandbox=sandbox.id if sandbox.isolated else "",
        root=isolation.root(record, sandbox, folder),
        binds=isolation.binds(record, sandbox, folder),
        pids=isolation.pids(record.config, sandbox),
        pid_target=security.namespace_options.target_id,
        user=_user(record),
        group=_group(record),
        groups=_groups(record),
        as_node_user=record.as_node_user,
        seccomp=record.seccomp,
        no_new_privileges=security.no_new_privs,
        withheld=linux_capabilities.withheld(security, raw_sockets=raw_sockets),
        address=sandbox.socket_address,
        host_network=sandbox.host_network,
        direct_calls=_direct_calls(sandbox),
        name_servers=() if sandbox.isolated else tuple(each for each in servers if ":" not in each),
        stdin=record.config.stdin,
        stdin_once=record.config.stdin_once,
        awaits_client=awaits_client(sandbox),
        terminal=record.config.tty,
        signals_all=container_notes.SIGNAL_ALL in notes,
        ulimits=tuple(map(tuple, json.loads(notes.get(container_notes.ULIMITS, "[]")))),
    )


def awaits_client(sandbox: SandboxRecord) -> bool:
    return bool(sandbox.config.annotations.get(AWAIT_ATTACH) == "true")


def _direct_calls(sandbox: SandboxRecord) -> tuple[str, ...]:
    text: str = sandbox.config.annotations.get(DIRECT_CALLS, "")
    calls = tuple(text.replace(",", " ").split())
    if calls != ("none",) and not set(calls) <= set(_MAY_BE_DIRECT):
        allowed = f'{", ".join(_MAY_BE_DIRECT)} or both, or be "none"'
        message = f'the annotation {DIRECT_CALLS} must name {allowed}, not "{text}"'
        raise CriError("invalid_argument", message)
    return calls


def exec_spec(
    record: ContainerRecord,
    sandbox: SandboxRecord,
    folder: PurePath,
    environment: Mapping[str, str],
    request: cri.ExecSyncRequest | cri.ExecRequest,
) -> ExecSpec:
    terminal = isinstance(request, cri.ExecRequest) and request.tty
    own = environment_of(record, sandbox, folder, environment)
    command = map(os_text.of, request.cmd)
    return ExecSpec(
        argv=substitute([*map(Relocation.of(own).apply, command)], record.program_paths),
        env={**TERMINAL, **own} if terminal else own,
        cwd=working_folder(record, sandbox, folder),
        timeout=0.0 if isinstance(request, cri.ExecRequest) else float(request.timeout),
        terminal=terminal,
    )


def environment_of(
    record: ContainerRecord,
    sandbox: SandboxRecord,
    folder: PurePath,
    environment: Mapping[str, str],
) -> dict[str, str]:
    """Return a container's complete environment. Nothing is inherited from the node's own."""
    if record.image:
        env = {**DEFAULT_ENVIRONMENT, **record.image.environment}
    else:
        env = {**DEFAULT_ENVIRONMENT, **_own_folders(record, sandbox, folder), **environment}
    if record.config.tty:
        env.update(TERMINAL)
    if sandbox.config.hostname:
        env["HOSTNAME"] = sandbox.config.hostname
    dns = sandbox.config.dns_config
    if dns.searches and not sandbox.isolated:  # They override the machine's resolv.conf(5).
        env["LOCALDOMAIN"] = " ".join(dns.searches)
        # This option tells cluster DNS that a resolver has read these variables.
        env["RES_OPTIONS"] = " ".join([*dns.options, "edns0"])
    env.update(variables(record.config))
    if record.image and not env.get("HOME"):
        env["HOME"] = record.image.user.home
    if record.venv:
        env.update(VIRTUAL_ENV=record.venv, PATH=f"{record.venv}/bin:{env['PATH']}")
    return env


def variables(config: cri.ContainerConfig) -> dict[str, str]:
    """The container's own environment."""
    return {entry.key: os_text.of_bytes(entry.value) for entry in config.envs}


def localize_paths(config: cri.ContainerConfig) -> None:
    """Make a new container's paths match its arguments, before the node adds paths of its own."""
    # Protobuf refuses the escapes of bytes that a locale with several bytes per letter leaves.
    with contextlib.suppress(UnicodeError):
        config.working_dir = os_text.of(config.working_dir)
        for mount in config.mounts:
            mount.container_path = os_text.of(mount.container_path)


def user_name(config: cri.ContainerConfig) -> str:
    """Return the user that the container requests, by UID or name; empty means the image's."""
    security = config.linux.security_context
    if security.HasField("run_as_user"):
        return str(security.run_as_user.value)
    return security.run_as_username


def other_user(record: ContainerRecord) -> int:
    """Return the ID in `runAsUser`, or 0 if the container has none or is to be root."""
    return record.config.linux.security_context.run_as_user.value


def _own_folders(
    record: ContainerRecord, sandbox: SandboxRecord, folder: PurePath
) -> dict[str, str]:
    if sandbox.isolated:
        return {"HOME": isolation.HOME, "TMPDIR": "/tmp"}
    if other_user(record):
        return {}  # The way there may be closed to another user.
    return {"HOME": str(folder / "work"), "TMPDIR": str(pod_files.short_link(folder) / "tmp")}


def working_folder(record: ContainerRecord, sandbox: SandboxRecord, folder: PurePath) -> str:
    if record.image:
        return record.config.working_dir or record.image.working_directory or "/"
    own = "open" if other_user(record) else "work"
    home = isolation.HOME if sandbox.isolated else str(folder / own)
    return record.config.working_dir or home


def stop_signal(config: cri.ContainerConfig, of_image: str = "") -> int:
    """The kernel's number of the container's stop signal, else of its image's.

    An image may say `SIGQUIT`, `quit`, `3` or `SIGRTMIN+3`. Raises CriError if that is no signal.
    """
    given = cri.Signal.Name(config.stop_signal) if config.stop_signal else of_image or "SIGTERM"
    name = given.upper().removeprefix("SIG").replace("PLUS", "+").replace("MINUS", "-")
    if name.isdecimal():
        number = int(name)
    elif real_time := re.fullmatch(r"(RTMIN|RTMAX)([+-]\d+)", name):
        number = signal.Signals[f"SIG{real_time[1]}"] + int(real_time[2])
    else:
        number = signal.Signals.__members__.get(f"SIG{name}", 0)
    if not 0 < number <= signal.SIGRTMAX:
        raise CriError("invalid_argument", f'invalid stop signal "{given}"')
    return int(number)


def identity(record: ContainerRecord) -> cri.LinuxContainerUser | None:
    """The ids that a container of a root node starts with; None: the node's own."""
    user = _user(record)
    if user is None:
        return None
    return cri.LinuxContainerUser(
        uid=user, gid=_group(record) or 0, supplemental_groups=_groups(record)
    )


def _user(record: ContainerRecord) -> int | None:
    if record.image:
        return record.image.user.uid
    security = record.config.linux.security_context
    return security.run_as_user.value if security.HasField("run_as_user") else None


def _group(record: ContainerRecord) -> int | None:
    security = record.config.linux.security_context
    if security.HasField("run_as_group"):
        return security.run_as_group.value
    if record.image:
        return record.image.user.gid
    # A user without a group of its own runs with the group 0, as in container engines.
    return 0 if security.HasField("run_as_user") else None


def _groups(record: ContainerRecord) -> tuple[int, ...]:
    security, primary = record.config.linux.security_context, _group(record)
    # With the primary group, so that a setgid program cannot shed it (CVE-2022-2989).
    groups = [*(() if primary is None else (primary,)), *security.supplemental_groups]
    if record.image and security.supplemental_groups_policy == cri.Merge:
        groups += record.image.user.groups
    return tuple(dict.fromkeys(groups))
