"""What the CRI server and the shim say to each other over a Unix socket. Pure.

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
"""Raised with every change that an older side would misread; both sides refuse another's."""

FRAME_LIMIT = 64 * 1024 * 1024
"""Bytes: an exec answer with 16 MiB of each output, in base64, and room to spare."""

OOM_KILLED = "OOMKilled"
STATUS_UNKNOWN = "ContainerStatusUnknown"
EXIT_UNKNOWN = 255
"""Exit code of a container whose real one is unknown, as containerd reports it."""

_LENGTH = struct.Struct(">I")
HEADER_SIZE = _LENGTH.size

#: The address of the unknown: `internal` is everything that has no better name.
ErrorCode = Literal["not_found", "exists", "invalid", "not_running", "start_failed", "internal"]

#: Of mount events, as in mount_namespaces(7).
Propagation = Literal["private", "slave", "shared"]
#: Whose PID namespace a process is in.
Pids = Literal["container", "pod", "node", "target"]


class ProtocolError(Exception):
    """The other side sent what this version does not understand."""


class ShimError(Exception):
    """The shim refuses or failed a call; the text is for people."""

    def __init__(self, code: ErrorCode, message: str) -> None:
        super().__init__(message)
        self.code: ErrorCode = code


@dataclass(frozen=True, slots=True)
class Bind:
    """One file or folder of the node that the process sees at `target`."""

    source: str
    target: str
    read_only: bool = False
    recursive_read_only: bool = False
    """Mounts below it are read-only, too."""
    propagation: Propagation = "private"
    layers: tuple[str, ...] = ()
    """Of an image, as in `Root`; then `source` is a relative path in that image."""
    device: bool = False
    """The source is a device that was assigned to the container."""


@dataclass(frozen=True, slots=True)
class SandboxSpec:
    """The namespaces that the containers of a pod share."""

    hostname: str = ""
    """Empty: the node's."""
    network: str = ""
    """Path of a network namespace, which the sandbox keeps alive; empty: the node's."""
    host_ipc: bool = False
    shares_pids: bool = False
    """It has a PID namespace for containers to join."""
    sysctls: dict[str, str] = field(default_factory=dict)
    """Only such as belong to its own namespaces: others would change the node."""
    mapped_ids: int = 0
    """If not 0, it has a user namespace with this many users and groups; that needs root."""
    host_uid: int = 0
    host_gid: int = 0
    """What user and group 0 of that namespace are on the node."""


@dataclass(frozen=True, slots=True)
class Root:
    """The root file system of a process in a sandbox."""

    changes: str = ""
    """The folder for what the process writes; it need not exist."""
    layers: tuple[str, ...] = ()
    """An image's folders, side by side in one folder, the highest first; none: the node's files."""
    home: str = ""
    """A directory to create in it for the process's user."""
    read_only: bool = False
    privileged: bool = False
    """It has all of the node's devices, and may write to /sys."""
    masked_paths: tuple[str, ...] = ()
    read_only_paths: tuple[str, ...] = ()
    writable_paths: tuple[str, ...] = ()
    """Directories to which `read_only` does not apply."""


@dataclass(frozen=True, slots=True)
class Resources:
    """What limits a container's processes; 0 leaves a value as the shim has it."""

    cgroup: dict[str, str] = field(default_factory=dict)
    """`Cgroup.directories` of one that exists; the shim removes it when the container has ended."""
    oom_score_adj: int = 0
    data_bytes: int = 0
    """RLIMIT_DATA."""
    user_tasks: int = 0
    """RLIMIT_NPROC."""


@dataclass(frozen=True, slots=True)
class ProcessSpec:
    """A process to start."""

    argv: tuple[str, ...]
    env: dict[str, str]
    """The whole environment; `PATH` in it finds `argv[0]`."""
    cwd: str
    log_path: str = ""
    """Where output goes, in CRI's log format; empty: nowhere."""
    sandbox: str = ""
    """The id of the one that it joins. Empty: it gets no namespaces, and `root` does not apply."""
    root: Root = field(default_factory=Root)
    binds: tuple[Bind, ...] = ()
    pids: Pids = "node"
    pid_target: str = ""
    """With `pids="target"`, the id of a running process of the same sandbox."""
    user: int | None = None
    """User id to run as; None: the shim's own."""
    group: int | None = None
    groups: tuple[int, ...] = ()
    no_new_privileges: bool = False
    withheld: tuple[int, ...] = ()
    """Numbers of the capabilities(7) that it can never have, also as root."""
    seccomp: str = ""
    """Its seccomp filter, classic BPF in hexadecimal; empty: none."""
    address: str = ""
    """The pod's address of a loopback device that other pods use, too: its sockets get this one
    when they ask for all addresses or for localhost. Empty: they are left alone."""
    host_network: bool = False
    """`address` is the node's, and localhost stays the machine's."""
    stdin: bool = False
    """Keep its standard input open for those who attach; otherwise it reads nothing."""
    stdin_once: bool = False
    """End that input with the first who attached."""
    terminal: bool = False
    """It runs on a terminal of its own, and its output is one stream."""
    resources: Resources = field(default_factory=Resources)


@dataclass(frozen=True, slots=True)
class ExecSpec:
    """A command to run beside a process: in its mount namespace, as its user, with its marker."""

    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    timeout: float = 0.0
    """Seconds; 0: none."""
    terminal: bool = False
    """Its standard input is a terminal, which shall control its session."""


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
    """Together with `pid` and the boot, names the process for ever."""
    boot_id: str
    started_at: int
    finished_at: int = 0
    """0 while it runs."""
    exit_code: int = 0
    """128 + n when signal n ended it; 127 and 126 when it was not found or could not be run; 128
    when what should surround it could not be set up."""
    signal: int = 0
    message: str = ""
    """Why it never ran or how it was lost; empty after an ordinary end."""
    reason: str = ""
    """OOM_KILLED or STATUS_UNKNOWN; empty where the exit code says it all."""
    ran: bool = False
    """Whether the exec took place."""
    has_namespace: bool = field(default=False)
    """Whether it sees mounts of its own."""

    def to_json(self) -> dict[str, Any]:
        return _fields(self)


def record_from_json(values: Any) -> ProcessRecord:
    """Raises ProtocolError if `values` is not a record of this version."""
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
                "withheld": tuple(values.get("withheld", ())),
            }
        )
    except (TypeError, KeyError) as error:
        raise ProtocolError(f"not a process specification: {error}") from None


def _tuples(values: dict[str, Any]) -> dict[str, Any]:
    return {name: tuple(each) if isinstance(each, list) else each for name, each in values.items()}


def exec_from_json(values: dict[str, Any]) -> ExecSpec:
    try:
        return ExecSpec(**{**values, "argv": tuple(values["argv"])})
    except (TypeError, KeyError) as error:
        raise ProtocolError(f"not an exec specification: {error}") from None


def encode(message: dict[str, Any]) -> bytes:
    """Its values may be this module's dataclasses, which `asdict` would take long to copy."""
    body = json.dumps(message, separators=(",", ":"), default=_fields).encode()
    if len(body) > FRAME_LIMIT:
        raise ProtocolError(f"a message of {len(body)} bytes is longer than {FRAME_LIMIT}")
    return _LENGTH.pack(len(body)) + body


def _fields(value: Any) -> dict[str, Any]:
    return {name: getattr(value, name) for name in value.__slots__}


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
