"""The protocol between the CRI server and the shim, over a Unix socket. Pure.

A frame is four bytes of length (big-endian) and a JSON object. The shim sends first:

    <- {"shim": 1, "capabilities": {...}}
    -> {"call": 1, "do": "watch"}
    <- {"call": 1, "result": {"processes": [...], "sandboxes": [...]}}     all that the shim has
    -> {"call": 2, "do": "start", "id": "c1", "spec": {"argv": ["sleep", "9"], ...}}
    <- {"call": 2, "result": {"process": {"id": "c1", "pid": 4711, ...}}}
    <- {"exited": {"id": "c1", "exit_code": 0, ...}}      to every connection that watches
    <- {"call": 3, "error": {"code": "not_found", "message": "..."}}

`do` is one of `watch`, `start`, `stop`, `exec`, `attach`, `resize`, `forget`, `reopen_log`,
`create_sandbox`, `delete_sandbox` and `cancel`. Answers come in any order;
`call` has the request's number.

Descriptors may come with the first byte of a connection: standard input, output and error of the
one `exec` or `attach` that is called over it. The command ends when its connection does.
"""

import json
import struct
from dataclasses import dataclass, field
from typing import Any, Literal

VERSION = 7
"""The protocol version, raised with every incompatible change. Both sides require a match."""

AWAITS_CLIENT = "awaits_client"
SIGNALS_ALL = "signals_all"
ULIMITS = "ulimits"
GRANTS = "grants"
ONLY_SHOWN = "only_shown"
MACHINE_ACCESS = "machine_access"
KEPT = "kept"
LATER_FEATURES = (AWAITS_CLIENT, GRANTS, KEPT, MACHINE_ACCESS, ONLY_SHOWN, SIGNALS_ALL, ULIMITS)
"""The capabilities that a shim of an earlier release lacks. Only what needs one is refused.

Each is named after the field that such a shim would not accept.
"""
_LATER_FIELDS = frozenset(LATER_FEATURES)

FRAME_LIMIT = 64 * 1024 * 1024
"""The largest frame in bytes; it fits an exec response with 16 MiB of each output in base64."""

OTHER_LISTENER = "another program already intercepts system calls with seccomp"
"""The `socket_access_reason` among the capabilities that has a remedy of its own."""

OOM_KILLED = "OOMKilled"
STOPPED = "Stopped"
"""The reason of a process that exited with 0 because it was told to."""
STATUS_UNKNOWN = "ContainerStatusUnknown"
EXIT_UNKNOWN = 255
"""Exit code of a container whose real one is unknown, as containerd reports it."""

_LENGTH = struct.Struct(">I")
HEADER_SIZE = _LENGTH.size

#: The shim's error codes. `internal` covers every error without a more specific code.
ErrorCode = Literal["not_found", "exists", "invalid", "not_running", "start_failed", "internal"]

#: The mount propagation modes, as in mount_namespaces(7).
Propagation = Literal["private", "slave", "shared"]
#: Selects the PID namespace that a process runs in.
Pids = Literal["container", "pod", "node", "target"]


class ProtocolError(Exception):
    """A shim protocol message that this version does not understand."""


class ShimError(Exception):
    """The shim rejected or failed a call, with a code and a message."""

    def __init__(self, code: ErrorCode, message: str) -> None:
        super().__init__(message)
        self.code: ErrorCode = code


@dataclass(frozen=True, slots=True)
class Bind:
    """One file or directory of the node that the process sees at `target`."""

    source: str
    target: str
    read_only: bool = False
    recursive_read_only: bool = False
    """Whether the mounts below the target are read-only too."""
    propagation: Propagation = "private"
    layers: tuple[str, ...] = ()
    """For an image volume, its layers as in `Root`; `source` is then a path in that image."""
    device: bool = False
    """Whether the source is a device that was assigned to the container."""
    copy_on_write: bool = False
    """Whether a read-only directory gets a writable layer of this process, if that is possible."""


@dataclass(frozen=True, slots=True)
class SandboxSpec:
    """The namespaces that the containers of a pod share."""

    hostname: str = ""
    """The sandbox's hostname; empty keeps the node's."""
    network: str = ""
    """Path of a network namespace, which the sandbox keeps alive; empty: the node's."""
    host_ipc: bool = False
    shares_pids: bool = False
    """Whether the sandbox has a PID namespace for its containers to join."""
    sysctls: dict[str, str] = field(default_factory=dict)
    """The sysctls to set; only those of the sandbox's own namespaces, or the node would change."""
    mapped_ids: int = 0
    """If not 0, the size of the sandbox's user namespace in users and groups, which needs root."""
    host_uid: int = 0
    host_gid: int = 0
    """The IDs on the node to which user and group 0 of that namespace are mapped."""


@dataclass(frozen=True, slots=True)
class Root:
    """The root file system of a process in a sandbox."""

    changes: str = ""
    """The directory for the writable layer; it need not exist."""
    layers: tuple[str, ...] = ()
    """The image's layer directories, siblings and the highest first; none means the node's
    files.
    """
    home: str = ""
    """A home directory to create in the root file system for the process's user."""
    read_only: bool = False
    privileged: bool = False
    """Whether the process gets all of the node's devices, and may write to /sys."""
    masked_paths: tuple[str, ...] = ()
    read_only_paths: tuple[str, ...] = ()
    writable_paths: tuple[str, ...] = ()
    """The image's VOLUME directories, to which `read_only` does not apply."""
    kept: str = ""
    """An existing directory for the writable layers, if they are to outlast the process."""


@dataclass(frozen=True, slots=True)
class Grants:
    """What a process on the node's files is given beyond the system's own."""

    shown: tuple[str, ...] = ()
    """Paths in homes and in /tmp, or with `only_shown` anywhere, and the links on their way."""
    hidden: tuple[str, ...] = ()
    """The exceptions to those."""
    read_only: tuple[str, ...] = ()
    writable: tuple[str, ...] = ()
    """Without a sandbox, these two have its volumes and its own directories."""
    is_restricted: bool = False
    """Whether naming an entry of the node's /tmp is not enough to see it."""
    signals_others: bool = False
    """Without a sandbox, whether it may signal other containers."""
    only_shown: bool = False
    """Whether the rest of the node's files is hidden, also outside the homes."""


@dataclass(frozen=True, slots=True)
class MachineAccess:
    """Which of the machine's own servers the pod of a project's user may call."""

    is_open: bool = False
    """Whether an administrator has allowed all of them."""
    openings: tuple[tuple[str, int], ...] = ()
    """Otherwise, the networks and ports that are allowed, for TCP and UDP."""


@dataclass(frozen=True, slots=True)
class Resources:
    """The limits on a container's processes; 0 leaves a value as the shim has it."""

    cgroup: dict[str, str] = field(default_factory=dict)
    """The `Cgroup.directories` of an existing cgroup, which the shim removes after the
    container.
    """
    oom_score_adj: int = 0
    data_bytes: int = 0
    """The RLIMIT_DATA of the processes, in bytes."""
    user_tasks: int = 0
    """The RLIMIT_NPROC of the processes."""
    cgroup_namespace: bool = False
    """Without `cgroup`, whether the processes see the shim's cgroup as the root."""


@dataclass(frozen=True, slots=True)
class ProcessSpec:
    """A process to start."""

    argv: tuple[str, ...]
    env: dict[str, str]
    """The whole environment; `PATH` in it finds `argv[0]`."""
    cwd: str
    log_path: str = ""
    """The file for output in CRI's log format; if empty, output is discarded."""
    sandbox: str = ""
    """The ID of the sandbox to join. If empty, there are no namespaces, and `root` is ignored."""
    root: Root = field(default_factory=Root)
    binds: tuple[Bind, ...] = ()
    pids: Pids = "node"
    pid_target: str = ""
    """With `pids="target"`, the id of a running process of the same sandbox."""
    user: int | None = None
    """User id to run as; None: the shim's own."""
    group: int | None = None
    groups: tuple[int, ...] = ()
    as_node_user: bool = False
    """With subordinate IDs, whether `user` is only another number for the node's own user."""
    no_new_privileges: bool = False
    withheld: tuple[int, ...] = ()
    """The numbers of the capabilities(7) that the process can never have, even as root."""
    seccomp: str = ""
    """The seccomp filter, as classic BPF in hexadecimal; empty for none."""
    address: str = ""
    """The pod's IP on a shared loopback device, to which binds of 0.0.0.0 and localhost are
    redirected. If empty, sockets are left alone.
    """
    host_network: bool = False
    """Whether `address` is the node's own, so that localhost stays the machine's."""
    guards_low_ports: bool = False
    """Whether the shim binds a privileged port only for a caller that could do so itself."""
    direct_calls: tuple[str, ...] = ()
    """The system calls not to intercept, or `none`. If it is empty, they depend on the command."""
    name_servers: tuple[str, ...] = ()
    """The IPv4 addresses that get the DNS queries which the process sends to the machine's."""
    stdin: bool = False
    """Whether to keep standard input open for attaching clients; otherwise it is empty."""
    stdin_once: bool = False
    """Whether standard input closes when the first attached client's input ends."""
    awaits_client: bool = False
    """Whether its output and its end are kept for the first client, and nothing is logged."""
    terminal: bool = False
    """Whether the process runs on its own terminal, with its output as one stream."""
    resources: Resources = field(default_factory=Resources)
    signals_all: bool = False
    """Whether a stop looks through wrappers; see `wrapped_stop`."""
    ulimits: tuple[tuple[int, ...], ...] = ()
    """The number, the soft value and the hard value of each limit for setrlimit(2)."""
    grants: Grants | None = None
    """With None, homes are not covered, and a process without a sandbox is not confined."""
    machine_access: MachineAccess | None = None
    """If it is set, a process with an `address` also loses the ways around its socket filter."""


@dataclass(frozen=True, slots=True)
class ExecSpec:
    """A command to run in a container: in its mount namespace, as its user, with its marker."""

    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    timeout: float = 0.0
    """The timeout in seconds; 0 for none."""
    terminal: bool = False
    """Whether standard input is a terminal, which becomes the controlling one of the session."""


@dataclass(frozen=True, slots=True)
class ExecResult:
    exit_code: int
    stdout: bytes
    stderr: bytes
    timed_out: bool = False


@dataclass(slots=True)
class ProcessRecord:
    """One process as the shim remembers it, on disk and on the wire. Times: ns since epoch."""

    id: str
    pid: int
    start_ticks: int
    """The start time in clock ticks, which with `pid` and `boot_id` identifies the process."""
    boot_id: str
    started_at: int
    finished_at: int = 0
    """The time at which the process ended; 0 while it runs."""
    exit_code: int = 0
    """The exit code: 128 + n after signal n, 127 if the command was not found, 126 if it could not
    be run, and 128 if its setup failed.
    """
    signal: int = 0
    message: str = ""
    """The reason why the process never ran, or was lost; empty after an ordinary exit."""
    reason: str = ""
    """OOM_KILLED, STOPPED or STATUS_UNKNOWN; empty if the exit code needs no further reason."""
    ran: bool = False
    """Whether the exec took place."""
    has_namespace: bool = field(default=False)
    """Whether the process has its own mount namespace."""

    def to_json(self) -> dict[str, Any]:
        return _fields(self)


def record_from_json(values: Any) -> ProcessRecord:
    """Parse a process record. Raises ProtocolError if it is not one of this version."""
    try:
        record = ProcessRecord(**values)
        wanted = (str, int, int, str, int, int, int, int, str, str, bool, bool)
        names = ProcessRecord.__slots__
        if any(
            type(getattr(record, name)) is not kind
            for name, kind in zip(names, wanted, strict=True)
        ):
            raise TypeError("a field has the wrong type")
    except TypeError as error:
        raise ProtocolError(f"not a process record: {error}") from None
    return record


def spec_from_json(values: dict[str, Any]) -> ProcessSpec:
    try:
        return ProcessSpec(
            **{
                **values,
                "argv": tuple(values["argv"]),
                "resources": Resources(**values.get("resources", {})),
                "binds": tuple(Bind(**_tuples(bind)) for bind in values.get("binds", ())),
                "root": Root(**_tuples(values.get("root", {}))),
                "groups": tuple(values.get("groups", ())),
                "direct_calls": tuple(values.get("direct_calls", ())),
                "name_servers": tuple(values.get("name_servers", ())),
                "withheld": tuple(values.get("withheld", ())),
                "ulimits": tuple(map(tuple, values.get(ULIMITS, ()))),
                "grants": grants_from_json(values.get(GRANTS)),
                "machine_access": _access_from_json(values.get(MACHINE_ACCESS)),
            }
        )
    except (TypeError, KeyError) as error:
        raise ProtocolError(f"not a process specification: {error}") from None


def grants_from_json(values: dict[str, Any] | None) -> Grants | None:
    return None if values is None else Grants(**_tuples(values))


def _access_from_json(values: dict[str, Any] | None) -> MachineAccess | None:
    if values is None:
        return None
    return MachineAccess(**{**values, "openings": tuple(map(tuple, values["openings"]))})


def _tuples(values: dict[str, Any]) -> dict[str, Any]:
    return {name: tuple(each) if isinstance(each, list) else each for name, each in values.items()}


def exec_from_json(values: dict[str, Any]) -> ExecSpec:
    try:
        return ExecSpec(**{**values, "argv": tuple(values["argv"])})
    except (TypeError, KeyError) as error:
        raise ProtocolError(f"not an exec specification: {error}") from None


def encode(message: dict[str, Any]) -> bytes:
    """Encode a message as a frame. It may hold this module's dataclasses; `asdict` is too slow."""
    body = json.dumps(message, separators=(",", ":"), default=_fields).encode()
    if len(body) > FRAME_LIMIT:
        raise ProtocolError(f"a message of {len(body)} bytes is longer than {FRAME_LIMIT}")
    return _LENGTH.pack(len(body)) + body


def _fields(value: Any) -> dict[str, Any]:
    fields = {name: getattr(value, name) for name in value.__slots__}
    for name in _LATER_FIELDS:
        if name in fields and not fields[name]:
            del fields[name]  # A shim that lacks this feature would refuse the field.
    return fields


def body_size(header: bytes) -> int:
    size: int = _LENGTH.unpack(header)[0]
    if size > FRAME_LIMIT:
        raise ProtocolError(f"a message of {size} bytes is longer than {FRAME_LIMIT}")
    return size


def decode(body: bytes) -> dict[str, Any]:
    try:
        message = json.loads(body)
    except ValueError as error:
        raise ProtocolError(f"not JSON: {error}") from None
    if not isinstance(message, dict):
        raise ProtocolError("not a JSON object")
    return message
