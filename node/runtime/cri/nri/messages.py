"""From the runtime's records to NRI's messages, and from a plugin's adjustments back. Pure."""

import copy
from dataclasses import replace

from google.protobuf.message import Message

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri import container_process, statuses
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.nripb import nri_pb2 as nri
from podling.node.runtime.shim.protocol import ProcessRecord

_STATES = {
    cri.CONTAINER_CREATED: nri.Container.CREATED,
    cri.CONTAINER_RUNNING: nri.Container.RUNNING,
    cri.CONTAINER_EXITED: nri.Container.STOPPED,
}
_PROPAGATIONS = {
    cri.PROPAGATION_PRIVATE: "rprivate",
    cri.PROPAGATION_HOST_TO_CONTAINER: "rslave",
    cri.PROPAGATION_BIDIRECTIONAL: "rshared",
}
_MOUNT_OPTIONS = {"bind", "rbind", "ro", "rw", *_PROPAGATIONS.values()}


def pod(record: SandboxRecord) -> nri.PodSandbox:
    config = record.config
    return nri.PodSandbox(
        id=record.id,
        name=config.metadata.name,
        uid=config.metadata.uid,
        namespace=config.metadata.namespace,
        labels=config.labels,
        annotations=config.annotations,
        runtime_handler=record.handler,
        linux=nri.PodSandbox.Linux(
            pod_overhead=resources(config.linux.overhead),
            pod_resources=resources(config.linux.resources),
        ),
        ips=record.addresses,
    )


def container(record: ContainerRecord, process: ProcessRecord | None) -> nri.Container:
    config, image, status = record.config, record.image, statuses.container_status(record, process)
    variables = {**(image.environment if image else {}), **container_process.variables(config)}
    return nri.Container(
        id=record.id,
        pod_sandbox_id=record.sandbox_id,
        name=config.metadata.name,
        state=_STATES.get(status.state, nri.Container.UNKNOWN),
        labels=config.labels,
        annotations=config.annotations,
        args=map(_valid_text, record.argv),
        env=[_valid_text(f"{name}={value}") for name, value in variables.items()],
        mounts=map(_nri_mount, config.mounts),
        linux=nri.Container.Linux(
            resources=resources(config.linux.resources),
            oom_score_adj=_number(config.linux.resources.oom_score_adj),
        ),
        pid=process.pid if process and not process.finished_at else 0,
        created_at=status.created_at,
        started_at=status.started_at,
        finished_at=status.finished_at,
        exit_code=status.exit_code,
        status_reason=status.reason,
        status_message=status.message,
        image=nri.Container.Image(name=config.image.image, config_digest=image.id if image else ""),
    )


def resources(given: cri.LinuxContainerResources) -> nri.LinuxResources:
    return nri.LinuxResources(
        memory=nri.LinuxResources.Memory(
            limit=_number(given.memory_limit_in_bytes),
            swap=_number(given.memory_swap_limit_in_bytes),
        ),
        cpu=nri.LinuxResources.Cpu(
            shares=_number(given.cpu_shares),
            quota=_number(given.cpu_quota),
            period=_number(given.cpu_period),
        ),
    )


def changes(given: nri.LinuxResources) -> cri.LinuxContainerResources:
    """With 0 for what stays. Raises CriError for what the runtime cannot apply."""
    _check_known(given)
    return cri.LinuxContainerResources(
        memory_limit_in_bytes=given.memory.limit.value,
        memory_swap_limit_in_bytes=given.memory.swap.value,
        cpu_shares=given.cpu.shares.value,
        cpu_quota=given.cpu.quota.value,
        cpu_period=given.cpu.period.value,
    )


def adjust(record: ContainerRecord, adjustment: nri.ContainerAdjustment) -> None:
    """Change a container that is being created. Raises CriError as `changes` does."""
    _check_known(adjustment)
    config = record.config
    for key in sorted(adjustment.annotations):  # Removals first.
        if key.startswith("-"):
            config.annotations.pop(key[1:], None)
        else:
            config.annotations[key] = adjustment.annotations[key]
    for mount in adjustment.mounts:
        path = mount.destination.removeprefix("-")
        for old in [each for each in config.mounts if each.container_path == path]:
            config.mounts.remove(old)
        record.image_volumes = {at: of for at, of in record.image_volumes.items() if at != path}
        if path == mount.destination:
            config.mounts.append(_cri_mount(mount))
    for variable in adjustment.env:
        _unset(record, variable.key.removeprefix("-"))
        if not variable.key.startswith("-"):
            config.envs.add(key=variable.key, value=variable.value.encode())
    # An empty first word says that the plugin means to replace those of an earlier one.
    words = tuple(adjustment.args)
    record.argv = (words[1:] if words[:1] == ("",) else words) or record.argv
    config.linux.resources.MergeFrom(changes(adjustment.linux.resources))
    if adjustment.linux.HasField("oom_score_adj"):
        config.linux.resources.oom_score_adj = adjustment.linux.oom_score_adj.value


def _check_known(message: Message) -> None:
    known = copy.deepcopy(message)
    known.DiscardUnknownFields()
    if known.ByteSize() != message.ByteSize():
        raise CriError(
            "invalid_argument",
            "this runtime can adjust only annotations, arguments, variables, bind mounts, "
            "CPU shares and quota, memory and swap limits, and the OOM score",
        )


def _unset(record: ContainerRecord, name: str) -> None:
    for old in [each for each in record.config.envs if each.key == name]:
        record.config.envs.remove(old)
    if record.image:
        kept = {key: value for key, value in record.image.environment.items() if key != name}
        record.image = replace(record.image, environment=kept)


def _nri_mount(mount: cri.Mount) -> nri.Mount:
    options = ["rbind", _PROPAGATIONS[mount.propagation], "ro" if mount.readonly else "rw"]
    return nri.Mount(
        destination=mount.container_path, type="bind", source=mount.host_path, options=options
    )


def _cri_mount(mount: nri.Mount) -> cri.Mount:
    if other := sorted({mount.type or "bind", *mount.options} - _MOUNT_OPTIONS):
        text = f"cannot mount {mount.destination} with {', '.join(other)}"
        raise CriError("invalid_argument", text)
    named = (number for number, name in _PROPAGATIONS.items() if name in mount.options)
    return cri.Mount(
        container_path=mount.destination,
        host_path=mount.source,
        readonly="ro" in mount.options,
        propagation=next(named, cri.PROPAGATION_PRIVATE),
    )


def _number(value: int) -> nri.Number | None:
    return nri.Number(value=value) if value else None


def _valid_text(text: str) -> str:
    """A Secret's bytes need not be UTF-8, as protobuf's strings must."""
    return text.encode(errors="replace").decode()
