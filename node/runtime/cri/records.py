"""What the CRI server remembers of sandboxes and containers. Pure.

Whether a container runs is not here: the shim knows that.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from podling.node.cripb import api_pb2 as cri
from podling.node.images.descriptors import User
from podling.node.isolation_levels import PROCESS


@dataclass(frozen=True, slots=True)
class ContainerImage:
    """What a container takes from its image, apart from the command."""

    id: str
    layers: tuple[str, ...]
    """Folders, the highest first."""
    environment: Mapping[str, str]
    working_directory: str
    stop_signal: str
    user: User
    volumes: tuple[str, ...] = ()
    """Paths that are writable also in a read-only root file system."""
    repo_digest: str = ""
    """`repository@digest`, by which the same image can be pulled again."""


@dataclass(slots=True)
class SandboxRecord:
    """A pod's frame."""

    id: str
    config: cri.PodSandboxConfig
    created_at: int
    """Nanoseconds since the epoch."""
    addresses: tuple[str, ...]
    """The main one first; empty in the host's network and after the stop."""
    ready: bool = True
    """False from the stop on."""
    handler: str = ""
    """The runtime handler that was requested; empty: the default one."""
    level: str = PROCESS
    """The isolation level that the handler meant."""
    socket_address: str = ""
    """What its sockets get in place of all addresses; empty: they are left alone."""

    @property
    def has_network_namespace(self) -> bool:
        return bool(self.addresses) and not self.socket_address

    @property
    def isolated(self) -> bool:
        """Whether it has namespaces, which the shim holds."""
        return self.level != PROCESS

    @property
    def host_network(self) -> bool:
        options = self.config.linux.security_context.namespace_options
        return options.network == cri.NODE


@dataclass(slots=True)
class ContainerRecord:
    """A container as it was created."""

    id: str
    sandbox_id: str
    config: cri.ContainerConfig
    created_at: int
    argv: tuple[str, ...]
    log_path: str
    """Absolute; empty: output is thrown away."""
    started: bool = False
    """Whether the shim has known its process, which it records before the command runs."""
    image: ContainerImage | None = None
    """None if it sees the node's files."""
    seccomp: str = ""
    """Its compiled seccomp profile, in hexadecimal; empty: unconfined."""
    image_volumes: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Mount point -> the layers of the image that is mounted there."""
    program_paths: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Maps the first word of a command to the words that replace it, for a mapped image."""
