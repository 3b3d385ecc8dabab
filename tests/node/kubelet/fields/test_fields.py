"""Each field of a pod that the kubelet reads has its effect, when absent, zero and set.

The YAML files have a table for each function in `effects` and `node_effects`. A row has:

    spec, metadata, container    fields of the pod, and of its container `app`
    volume, mount                fields of the volume `v`, and of its mount at /v
    given                        further arguments of the function
    gives, or fails              its result, or the end of its error's text

A row with `container` is tried with `app` in each role in which the API allows those fields, unless
it lists `roles`. A role's name as a key overrides `gives` for that role.
"""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from podling.kube.encoding import config_files
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.references import MissingReferenceError
from tests.fields import fields_read, missing_rows
from tests.node.kubelet.builders import container_spec
from tests.node.kubelet.fields import effects, node_effects

ROWS = {
    f"{effect}-{number}": row
    for path in sorted(Path(__file__).parent.glob("*.yaml"))
    for effect, rows in config_files.parse(path.read_bytes()).items()
    for number, row in enumerate(rows, 1)
}
PROBES = {"startupProbe", "livenessProbe", "readinessProbe"}
FORBIDDEN = {
    "main": set(),
    "init": {"lifecycle", "resizePolicy", *PROBES},
    "sidecar": {"restartPolicy"},
    "ephemeral": {"lifecycle", "ports", "resources", "resizePolicy", "restartPolicy", *PROBES},
}
REFUSED_BY_THE_API = """
    AppArmorProfile.localhostProfile zero, SeccompProfile.localhostProfile zero,
    ClusterTrustBundleProjection.name zero, ClusterTrustBundleProjection.signerName zero,
    ConfigMapEnvSource.name absent, ConfigMapKeySelector.name absent,
    ConfigMapProjection.name absent, ConfigMapVolumeSource.name absent,
    SecretEnvSource.name absent, SecretKeySelector.name absent, SecretProjection.name absent,
    SecretVolumeSource.secretName absent, EnvFromSource.configMapRef zero,
    EnvFromSource.secretRef zero, EnvVar.valueFrom zero, Volume.configMap zero, Volume.secret zero,
    Volume.ephemeral zero, Volume.image zero, ImageVolumeSource.reference absent,
    VolumeProjection.configMap zero, VolumeProjection.secret zero,
    CSIVolumeSource.nodePublishSecretRef zero, Container.image absent, Container.restartPolicy zero,
    ContainerRestartRule.exitCodes absent, EphemeralContainer.image absent,
    EphemeralContainer.lifecycle, EphemeralContainer.ports, EphemeralContainer.resizePolicy,
    EphemeralContainer.resources, EphemeralContainer.restartPolicy,
    EphemeralContainer.restartPolicyRules, ExecAction.command absent, Lifecycle.postStart zero,
    Lifecycle.preStop zero, Lifecycle.stopSignal zero, LifecycleHandler.exec zero,
    PodCertificateProjection.maxExpirationSeconds zero, PodDNSConfigOption.name absent,
    PodSpec.activeDeadlineSeconds zero, PodSpec.runtimeClassName zero,
    ServiceAccountTokenProjection.expirationSeconds zero
"""
# The kubelet has these words for other purposes, and never sees a pod without a node.
NOT_READ = """
    ClusterTrustBundleProjection.user, DownwardAPIVolumeFile.user, KeyToPath.user,
    PodCertificateProjection.user, ServiceAccountTokenProjection.user, EmptyDirVolumeSource.mode,
    HTTPGetAction.protocol, PodSpec.nodeName absent
"""


def pods_of(row: Object) -> Iterator[tuple[str, Object, Object]]:
    """Yield each role with its pod and the container `app`."""
    fields, spec = dict(row.get("container", {})), {"nodeName": "node-1"} | row.get("spec", {})
    if "volume" in row:
        spec["volumes"] = [{"name": "v", **row["volume"]}]
    if "mount" in row:
        fields["volumeMounts"] = [{"name": "v", "mountPath": "/v", **row["mount"]}]
    allowed = [role for role, names in FORBIDDEN.items() if names.isdisjoint(fields)]
    metadata = {"name": "web", "namespace": "default", "uid": "u"} | row.get("metadata", {})
    for role in row.get("roles", allowed if "container" in row else ["main"]):
        app = container_spec(**fields, **({"restartPolicy": "Always"} if role == "sidecar" else {}))
        place = {"main": "containers", "ephemeral": "ephemeralContainers"}.get(
            role, "initContainers"
        )
        whole = {"containers": [container_spec("main")]} | spec
        whole[place] = [app, *spec.get(place, ())]
        yield role, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": whole}, app


@pytest.mark.parametrize("name", ROWS)
def test_a_field_has_its_effect(name: str) -> None:
    row, table = ROWS[name], name.partition("-")[0]
    effect = getattr(effects, table, None) or getattr(node_effects, table)
    for role, pod, app in pods_of(row):
        if "fails" in row:
            with pytest.raises(MissingReferenceError, match=f"{re.escape(row['fails'])}$"):
                effect(pod, app, **row.get("given", {}))
        else:
            assert effect(pod, app, **row.get("given", {})) == row.get(role, row["gives"]), role


@pytest.mark.ci
def test_every_field_of_a_pod_that_the_kubelet_reads_has_rows() -> None:
    read = fields_read("core.v1.PodSpec", sources=["node/kubelet"])
    specs = [pod["spec"] for row in ROWS.values() for _, pod, _ in pods_of(row)]
    excused = [each.strip() for each in f"{REFUSED_BY_THE_API},{NOT_READ}".split(",")]
    assert not missing_rows(read, specs, excused)


def test_every_field_of_a_probe_has_rows() -> None:
    """The search above misses probes, because the kubelet composes the names of their fields."""
    sources = ["node/kubelet/probes", "node/kubelet/planning/pod_plan.py"]
    containers = [row.get("container", {}) for row in ROWS.values()]
    probes = [each[name] for each in containers for name in PROBES & each.keys()]
    refused = [
        "ExecAction.command absent",
        "Probe.exec zero",
        "Probe.terminationGracePeriodSeconds zero",
    ]
    assert not missing_rows(fields_read("core.v1.Probe", sources=sources), probes, refused)
