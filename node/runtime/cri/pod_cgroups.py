"""The cgroups of sandboxes and containers, and the rlimits that stand in where there are none.

They are made here, below the node's, when a container starts. The shim moves processes into them,
and removes a container's when it has ended.
"""

import contextlib
import json
import logging
from dataclasses import replace

from podling.node import process_reserve
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cgroups.cgroup import Cgroup
from podling.node.runtime.cgroups.values import Limits
from podling.node.runtime.cri import shown_limits
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.cri.shim_client import ShimClient
from podling.node.runtime.shim import process_table, resources
from podling.node.runtime.shim.protocol import ProcessRecord, ProcessSpec, Resources

log = logging.getLogger(__name__)

POD_PIDS = 4096
"""The default limit on a sandbox's processes and threads, unless `unified["pids.max"]` is set."""
DATA_MARGIN = 1024**3
"""The bytes by which RLIMIT_DATA exceeds twice the memory limit. It counts mapped memory, such as
whole thread stacks, rather than used memory, so it can only stop a runaway process.
"""


class PodCgroups:
    """Creates, updates and removes pod and container cgroups. Its methods raise OSError."""

    def __init__(self, shim: ShimClient) -> None:
        self._shim = shim

    def of_sandbox(self, sandbox_id: str) -> Cgroup:
        return Cgroup(json.loads(self._shim.capabilities["cgroup"])) / f"pod-{sandbox_id}"

    def of_container(self, record: ContainerRecord) -> Cgroup:
        return self.of_sandbox(record.sandbox_id) / record.id

    def create(
        self, sandbox: SandboxRecord, record: ContainerRecord, spec: ProcessSpec
    ) -> ProcessSpec:
        """Create a container's cgroup, and its sandbox's if needed; add its limits to `spec`."""
        wanted = record.config.linux.resources
        of_pod, own = pod_limits(sandbox.config.linux.resources), limits_of(wanted)
        self.of_sandbox(sandbox.id).create(of_pod, leaf=False)
        cgroup = self.of_container(record)
        cgroup.create(own, leaf=True)
        memory = 0 if "memory" in cgroup.controllers else own.memory or of_pod.memory
        pids = 0 if "pids" in cgroup.controllers else of_pod.pids
        limits = Resources(
            cgroup.directories,
            wanted.oom_score_adj,
            data_bytes=memory and _data_limit(memory),
            user_tasks=pids and pids + process_reserve.tasks_of_machine(),
        )
        shown = replace(own, memory=memory)
        return shown_limits.show(replace(spec, resources=limits), self._shim.capabilities, shown)

    def update_container(
        self,
        record: ContainerRecord,
        process: ProcessRecord | None,
        changes: cri.LinuxContainerResources,
    ) -> None:
        """Apply the resource fields that are set to a container's cgroup, and store them in its
        record.

        Raises CriError, and changes nothing, if it uses more memory than a lowered limit.
        """
        wanted = cri.LinuxContainerResources()
        wanted.CopyFrom(record.config.linux.resources)
        wanted.MergeFrom(changes)
        cgroup, limits = self.of_container(record), limits_of(wanted)
        if process is not None and not process.finished_at:
            if 0 < limits.memory < (used := cgroup.usage().working_set):
                raise CriError(
                    "failed_precondition",
                    f"attempting to set container memory limit ({limits.memory}) "
                    f"below current usage ({used})",
                )
            cgroup.update(limits)
            if limits.memory and "memory" not in cgroup.controllers:
                for pid in (process.pid, *process_table.descendants(process.pid)):
                    with contextlib.suppress(ProcessLookupError, PermissionError):
                        resources.limit_data(pid, _data_limit(limits.memory))
        record.config.linux.resources.CopyFrom(wanted)

    def update_sandbox(self, record: SandboxRecord, wanted: cri.LinuxContainerResources) -> None:
        """Apply resources to a sandbox's cgroup, and store them in its record."""
        with contextlib.suppress(FileNotFoundError):  # No container was started in it yet.
            self.of_sandbox(record.id).update(pod_limits(wanted))
        record.config.linux.resources.CopyFrom(wanted)

    def remove(self, sandbox_id: str) -> None:
        """Remove the cgroup of a sandbox whose containers have ended."""
        if not self.of_sandbox(sandbox_id).remove():
            log.warning(
                "cgroup of sandbox %s is busy; it will be removed with the node's", sandbox_id
            )


def limits_of(wanted: cri.LinuxContainerResources) -> Limits:
    """Convert CRI resources to cgroup limits. In CRI, 0 means unset and -1 unlimited."""
    default, memory = Limits(), max(0, wanted.memory_limit_in_bytes)
    pids = wanted.unified.get("pids.max", "")
    return Limits(
        cpu_shares=wanted.cpu_shares or default.cpu_shares,
        cpu_quota=max(0, wanted.cpu_quota),
        cpu_period=wanted.cpu_period or default.cpu_period,
        memory=memory,
        swap=max(0, wanted.memory_swap_limit_in_bytes - memory),
        pids=int(pids) if pids.isdecimal() else 0,
    )


def pod_limits(wanted: cri.LinuxContainerResources) -> Limits:
    """Convert a sandbox's CRI resources to cgroup limits, with a default PID limit."""
    limits = limits_of(wanted)
    return limits if "pids.max" in wanted.unified else replace(limits, pids=POD_PIDS)


def _data_limit(memory: int) -> int:
    return min(2 * memory + DATA_MARGIN, 2**62)
