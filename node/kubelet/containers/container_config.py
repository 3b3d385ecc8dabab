"""Builds CRI's sandbox and container configurations from a pod's spec. Pure.

The labels are those that crictl and every other CRI tool look for.
"""

import re
from collections.abc import Iterator, Mapping, Sequence

from podling.kube.objects import limited_reach, meta
from podling.kube.objects.meta import Object
from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import compose_settings, expansion, pod_dns, security_context
from podling.node.kubelet.containers.pod_dns import DnsDefaults
from podling.node.kubelet.planning import container_hash, pod_spec, stop_record

POD_NAME = "io.kubernetes.pod.name"
POD_NAMESPACE = "io.kubernetes.pod.namespace"
POD_UID = "io.kubernetes.pod.uid"
CONTAINER_NAME = "io.kubernetes.container.name"
SPEC_HASH = "io.kubernetes.container.hash"
RESTART_COUNT = "io.kubernetes.container.restartCount"
_NEIGHBORS_MAX = 32
"""Without a limit, the notes of a pod would grow with the square of its containers."""
_POSTGRES = re.compile(r"\b(postgres|postgis|pgvector|timescaledb)([:@ ]|$)")
GRACE_PERIOD = "io.kubernetes.pod.terminationGracePeriod"
STOP_RECORD = "podling.io/stop"


def sandbox(
    pod: Object, attempt: int, log_directory: str, dns: DnsDefaults
) -> cri.PodSandboxConfig:
    """The configuration of the pod's sandbox; `log_directory` is absolute."""
    config = cri.PodSandboxConfig(
        metadata=cri.PodSandboxMetadata(
            name=meta.name(pod), uid=meta.uid(pod), namespace=meta.namespace(pod), attempt=attempt
        ),
        hostname="" if pod_spec.uses_host_network(pod) else pod_dns.kernel_hostname(pod, dns),
        log_directory=log_directory,
        dns_config=pod_dns.resolver(pod, dns),
        labels={**meta.labels(pod), **_identity(pod)},
        annotations=dict(meta.annotations(pod)),
    )
    for container in pod_spec.all_containers(pod):
        config.port_mappings.extend(_port(port) for port in container.get("ports") or [])
    security_context.apply_to_sandbox(pod, config.linux)
    return config


def container(
    pod: Object,
    spec: Object,
    attempt: int,
    environment: Mapping[str, str],
    mounts: Sequence[cri.Mount],
) -> cri.ContainerConfig:
    """The configuration of one container of the pod."""
    name = spec["name"]
    config = cri.ContainerConfig(
        metadata=cri.ContainerMetadata(name=name, attempt=attempt),
        image=cri.ImageSpec(
            image=spec.get("image", ""), user_specified_image=spec.get("image", "")
        ),
        command=_expand_arguments(spec.get("command"), environment),
        args=_expand_arguments(spec.get("args"), environment),
        working_dir=spec.get("workingDir", ""),
        envs=[cri.KeyValue(key=key, value=_bytes(text)) for key, text in environment.items()],
        mounts=mounts,
        labels={**_identity(pod), CONTAINER_NAME: name},
        annotations={
            SPEC_HASH: container_hash.spec_hash(spec),
            RESTART_COUNT: str(attempt),
            GRACE_PERIOD: str(pod["spec"].get("terminationGracePeriodSeconds", 30)),
        },
        log_path=f"{name}/{attempt}.log",
        stdin=bool(spec.get("stdin")),
        stdin_once=bool(spec.get("stdinOnce")),
        tty=bool(spec.get("tty")),
    )
    if record := stop_record.of(pod, spec):
        config.annotations[STOP_RECORD] = record
    config.annotations.update(_neighbor_notes(pod, spec))
    if limited_reach.is_of_earlier_deploy(pod, meta.namespace(pod)):
        config.annotations[container_notes.OF_EARLIER_DEPLOY] = "true"
    if signal := (spec.get("lifecycle") or {}).get("stopSignal"):
        config.stop_signal = cri.Signal.Value(signal.replace("+", "PLUS").replace("-", "MINUS"))
    security_context.apply_to_container(pod, spec, config.linux.security_context)
    config.annotations.update(compose_settings.notes(pod))
    if not config.linux.security_context.HasField("run_as_user"):
        config.linux.security_context.run_as_username = compose_settings.user(pod)
    return config


def _neighbor_notes(pod: Object, spec: Object) -> Iterator[tuple[str, str]]:
    sidecars = filter(pod_spec.is_sidecar, pod_spec.init_containers(pod))
    lasting = [*sidecars, *pod_spec.containers(pod)][:_NEIGHBORS_MAX]
    others = [each for each in lasting if each["name"] != spec["name"]]
    if others:
        yield container_notes.NOT_ALONE, ",".join([each["name"] for each in others])
    servers = [each.get("image", "") for each in others if "command" not in each]
    if len(others) < len(lasting) and _POSTGRES.search(" ".join(servers)):
        yield container_notes.BESIDE_POSTGRES, "true"


def _expand_arguments(words: Sequence[str] | None, environment: Mapping[str, str]) -> list[bytes]:
    allowance = expansion.Allowance()
    return [_bytes(allowance.take(expansion.expand(word, environment))) for word in words or ()]


def _bytes(text: str) -> bytes:
    """Encode an environment value, restoring the non-text bytes of a Secret (see `environment`)."""
    return text.encode(errors="surrogateescape")


def _identity(pod: Object) -> dict[str, str]:
    return {
        POD_NAME: meta.name(pod),
        POD_NAMESPACE: meta.namespace(pod),
        POD_UID: meta.uid(pod),
    }


def _port(port: Object) -> cri.PortMapping:
    return cri.PortMapping(
        protocol=cri.Protocol.Value(port.get("protocol", "TCP")),
        container_port=port["containerPort"],
        host_port=port.get("hostPort", 0),
        host_ip=port.get("hostIP", ""),
    )


_DIGEST = re.compile(r"@[a-z0-9+._-]+:[0-9a-fA-F]+$")


def pull_policy(spec: Object) -> str:
    """`imagePullPolicy`, defaulted as the API server does."""
    explicit = spec.get("imagePullPolicy")
    if explicit:
        return str(explicit)
    image = spec.get("image", "")
    if _DIGEST.search(image):
        return "IfNotPresent"
    tag = image.rpartition("/")[2].partition(":")[2]
    return "Always" if tag in ("", "latest") else "IfNotPresent"
