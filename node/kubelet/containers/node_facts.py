"""What is known about the node as a whole; filled in while the kubelet starts. Pure."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Protocol

from podling.kube.objects.meta import Object
from podling.node.isolation_levels import Feature, default_level
from podling.node.kubelet.containers.pod_dns import DnsDefaults


@dataclass(slots=True)
class NodeFacts:
    """One mutable record that all workers read; every field has its value before the first pod."""

    runtime_name: str = ""
    """Begins every container id."""
    host_ips: tuple[str, ...] = ()
    """The node's addresses, the main one first."""
    dns: DnsDefaults = field(default_factory=lambda: DnsDefaults(()))
    allocatable: dict[str, str] = field(default_factory=dict)
    pod_pids_limit: int = 0
    capabilities: Object = field(default_factory=dict)
    """What the runtime can do for a pod."""
    runtime_handlers: list[Object] = field(default_factory=list)
    """As in a Node's status."""
    cgroup_parent: str = ""
    seccomp_directory: str = ""
    """Holds the seccomp profiles of type Localhost."""

    @property
    def default_level(self) -> str:
        """The isolation level of pods without a RuntimeClass; empty with other runtimes."""
        return default_level(self.capabilities.get("levels", ()))

    def lacking(self, handler: str) -> Collection[str]:
        """The features that pods of this runtime handler do not have."""
        levels: dict[str, list[str]] = self.capabilities.get("levels", {})
        if levels:
            return levels.get(handler or self.default_level, ())
        # An older runtime would silently ignore the request for one.
        features = {each["name"]: each["features"] for each in self.runtime_handlers}
        return () if features.get(handler, {}).get("userNamespaces") else [Feature.USER_NAMESPACE]

    def mounts_files_at(self, handler: str) -> bool:
        """As `mounts_files`, for the pods of one runtime handler."""
        return self.mounts_files and Feature.NAMESPACES not in self.lacking(handler)

    @property
    def mounts_files(self) -> bool:
        """Whether a pod can be given files of its own, such as /etc/resolv.conf.

        Podling's runtime reports it where it cannot; other runtimes always can.
        """
        return self.capabilities.get("mount_namespace") != "none"


class Recorder(Protocol):
    """Where Events go (`podling.kube.control.event_recorder.EventRecorder`)."""

    def event(
        self, obj: Object, type_: str, reason: str, message: str, *, field_path: str = ""
    ) -> None: ...
