"""ConfigMaps and Secrets as files, in their own volumes and in projected volumes."""

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import create_data, log, output, start
from podling.tools.conformance.workloads import container, pod

KEY = {"key": "data-1", "path": "path/to/data"}

CASES: dict[str, tuple[Json, Json, str]] = {
    "plain": ({}, {}, "644"),
    "mode": ({"defaultMode": 0o400}, {}, "400"),
    "mapped": ({"items": [KEY]}, {}, "644"),
    "mapped, mode": ({"items": [{**KEY, "mode": 0o400}]}, {}, "400"),
    "user": ({}, {"runAsUser": 1000}, "644"),
    "mapped, user": ({"items": [KEY]}, {"runAsUser": 1000}, "644"),
    "user, group, mode": ({"defaultMode": 0o440}, {"runAsUser": 1000, "fsGroup": 1001}, "440"),
}
"""By case: the volume's fields, the pod's security context, and the expected file mode."""


def create(kube: Client, namespace: str, kind: str, name: str = "a", value: str = "value") -> str:
    """Create a ConfigMap or a Secret and return its API path."""
    resource = "secrets" if kind.startswith("secret") else "configmaps"
    return create_data(kube, namespace, resource, name, {"data-1": value})


def change(kube: Client, path: str, value: str) -> None:
    kube.patch(path, {"stringData" if "/secrets/" in path else "data": {"data-1": value}})


def volume(kind: str, name: str = "a", *, defaultMode: int | None = None, **source: object) -> Json:
    """Return a ConfigMap or Secret volume: `volume("secret in projected", "a", optional=True)`."""
    of, _, projected = kind.partition(" in ")
    mode = {} if defaultMode is None else {"defaultMode": defaultMode}
    if projected:
        return {"name": name, "projected": {"sources": [{of: {"name": name, **source}}], **mode}}
    return {"name": name, of: {"secretName" if of == "secret" else "name": name, **source, **mode}}


def reading(command: str, *volumes: Json) -> Json:
    """Return a container that mounts each of these volumes at /volumes/NAME."""
    mounts = [{"name": one["name"], "mountPath": f"/volumes/{one['name']}"} for one in volumes]
    return container(command, volumeMounts=mounts)


@upstream_cases(
    ("kind", "case"),
    (
        "[sig-storage] ConfigMap should be consumable from pods in volume [Conformance] [NodeConformance]",
        "configMap",
        "plain",
    ),
    (
        "[sig-storage] ConfigMap should be consumable from pods in volume with defaultMode set [LinuxOnly] [Conformance] [NodeConformance]",
        "configMap",
        "mode",
    ),
    (
        "[sig-storage] ConfigMap should be consumable from pods in volume with mappings [Conformance] [NodeConformance]",
        "configMap",
        "mapped",
    ),
    (
        "[sig-storage] ConfigMap should be consumable from pods in volume with mappings and Item mode set [LinuxOnly] [Conformance] [NodeConformance]",
        "configMap",
        "mapped, mode",
    ),
    (
        "[sig-storage] ConfigMap should be consumable from pods in volume with mappings as non-root [Conformance] [NodeConformance]",
        "configMap",
        "mapped, user",
    ),
    (
        "[sig-storage] ConfigMap should be consumable from pods in volume as non-root [Conformance] [NodeConformance]",
        "configMap",
        "user",
    ),
    (
        "[sig-storage] Projected configMap should be consumable from pods in volume [Conformance] [NodeConformance]",
        "configMap in projected",
        "plain",
    ),
    (
        "[sig-storage] Projected configMap should be consumable from pods in volume with defaultMode set [LinuxOnly] [Conformance] [NodeConformance]",
        "configMap in projected",
        "mode",
    ),
    (
        "[sig-storage] Projected configMap should be consumable from pods in volume with mappings [Conformance] [NodeConformance]",
        "configMap in projected",
        "mapped",
    ),
    (
        "[sig-storage] Projected configMap should be consumable from pods in volume with mappings and Item mode set [LinuxOnly] [Conformance] [NodeConformance]",
        "configMap in projected",
        "mapped, mode",
    ),
    (
        "[sig-storage] Projected configMap should be consumable from pods in volume as non-root [Conformance] [NodeConformance]",
        "configMap in projected",
        "user",
    ),
    (
        "[sig-storage] Projected configMap should be consumable from pods in volume with mappings as non-root [Conformance] [NodeConformance]",
        "configMap in projected",
        "mapped, user",
    ),
    (
        "[sig-storage] Secrets should be consumable from pods in volume [Conformance] [NodeConformance]",
        "secret",
        "plain",
    ),
    (
        "[sig-storage] Secrets should be consumable from pods in volume with defaultMode set [LinuxOnly] [Conformance] [NodeConformance]",
        "secret",
        "mode",
    ),
    (
        "[sig-storage] Secrets should be consumable from pods in volume with mappings [Conformance] [NodeConformance]",
        "secret",
        "mapped",
    ),
    (
        "[sig-storage] Secrets should be consumable from pods in volume with mappings and Item Mode set [LinuxOnly] [Conformance] [NodeConformance]",
        "secret",
        "mapped, mode",
    ),
    (
        "[sig-storage] Secrets should be consumable from pods in volume as non-root with defaultMode and fsGroup set [LinuxOnly] [Conformance] [NodeConformance]",
        "secret",
        "user, group, mode",
    ),
    (
        "[sig-storage] Projected secret should be consumable from pods in volume [Conformance] [NodeConformance]",
        "secret in projected",
        "plain",
    ),
    (
        "[sig-storage] Projected secret should be consumable from pods in volume with defaultMode set [LinuxOnly] [Conformance] [NodeConformance]",
        "secret in projected",
        "mode",
    ),
    (
        "[sig-storage] Projected secret should be consumable from pods in volume with mappings [Conformance] [NodeConformance]",
        "secret in projected",
        "mapped",
    ),
    (
        "[sig-storage] Projected secret should be consumable from pods in volume with mappings and Item Mode set [LinuxOnly] [Conformance] [NodeConformance]",
        "secret in projected",
        "mapped, mode",
    ),
    (
        "[sig-storage] Projected secret should be consumable from pods in volume as non-root with defaultMode and fsGroup set [LinuxOnly] [Conformance] [NodeConformance]",
        "secret in projected",
        "user, group, mode",
    ),
    needs="R",
)
def test_file(kube: Client, namespace: str, kind: str, case: str) -> None:
    create(kube, namespace, kind)
    fields, security, mode = CASES[case]
    mounted = volume(kind, **fields)
    file = "/volumes/a/" + (KEY["path"] if "items" in fields else KEY["key"])
    command = f"id -u; cat {file}; echo; stat -L -c '%a %g' {file}"
    said = output(
        kube, namespace, reading(command, mounted), volumes=[mounted], securityContext=security
    )
    user, *found = said.splitlines()
    assert found == ["value", f"{mode} {security.get('fsGroup', 0)}"]
    assert int(user) == security.get("runAsUser", int(user))


@upstream_cases(
    "kind",
    (
        "[sig-storage] ConfigMap should be consumable in multiple volumes in the same pod [Conformance] [NodeConformance]",
        "configMap",
    ),
    (
        "[sig-storage] Projected configMap should be consumable in multiple volumes in the same pod [Conformance] [NodeConformance]",
        "configMap in projected",
    ),
    (
        "[sig-storage] Secrets should be consumable in multiple volumes in a pod [Conformance] [NodeConformance]",
        "secret",
    ),
    (
        "[sig-storage] Projected secret should be consumable in multiple volumes in a pod [Conformance] [NodeConformance]",
        "secret in projected",
    ),
    needs="R",
)
def test_two_volumes_of_the_same(kube: Client, namespace: str, kind: str) -> None:
    create(kube, namespace, kind)
    volumes = [{**volume(kind), "name": name} for name in ("first", "second")]
    said = output(
        kube,
        namespace,
        reading("cat /volumes/first/data-1 /volumes/second/data-1", *volumes),
        volumes=volumes,
    )
    assert said == "valuevalue"


@upstream_cases(
    "kind",
    (
        "[sig-storage] Projected configMap updates should be reflected in volume [Conformance] [NodeConformance]",
        "configMap in projected",
    ),
    (
        "[sig-storage] ConfigMap updates should be reflected in volume [Conformance] [NodeConformance]",
        "configMap",
    ),
    needs="R",
)
def test_update(kube: Client, namespace: str, kind: str) -> None:
    path = create(kube, namespace, kind)
    command = "while :; do cat /volumes/a/data-1; echo; sleep 1; done"
    start(kube, namespace, "a", pod(reading(command, volume(kind)), volumes=[volume(kind)]))
    for value in ("value", "new"):
        change(kube, path, value)
        eventually(
            lambda value=value: log(kube, namespace, "a").endswith(f"{value}\n"),
            f"it reads {value}",
            within=150,
        )


@upstream_cases(
    "kind",
    (
        "[sig-storage] ConfigMap optional updates should be reflected in volume [Conformance] [NodeConformance]",
        "configMap",
    ),
    (
        "[sig-storage] Projected configMap optional updates should be reflected in volume [Conformance] [NodeConformance]",
        "configMap in projected",
    ),
    (
        "[sig-storage] Secrets optional updates should be reflected in volume [Conformance] [NodeConformance]",
        "secret",
    ),
    (
        "[sig-storage] Projected secret optional updates should be reflected in volume [Conformance] [NodeConformance]",
        "secret in projected",
    ),
    needs="R",
)
def test_optional(kube: Client, namespace: str, kind: str) -> None:
    """While the pod runs, one optional source is deleted, one is changed and one is created."""
    deleted, changed = (create(kube, namespace, kind, name) for name in ("deleted", "changed"))
    names = ("deleted", "changed", "made")
    volumes = [volume(kind, name, optional=True) for name in names]
    files = " ".join(f"/volumes/{name}/data-1" for name in names)
    command = f"while :; do for file in {files}; do cat $file || printf none; echo; done; echo; sleep 1; done 2> /dev/null"

    def wait(*wanted: str) -> None:
        lines = "\n".join(wanted)
        eventually(
            lambda: log(kube, namespace, "a").endswith(f"{lines}\n\n"),
            f"it reads {wanted}",
            within=150,
        )

    start(kube, namespace, "a", pod(reading(command, *volumes), volumes=volumes))
    wait("value", "value", "none")
    kube.delete(deleted)
    change(kube, changed, "new")
    create(kube, namespace, kind, "made", "fresh")
    wait("none", "new", "fresh")


@pytest.mark.upstream(
    "[sig-storage] ConfigMap binary data should be reflected in volume [Conformance] [NodeConformance]",
    needs="R",
)
def test_binary_data(kube: Client, namespace: str) -> None:
    data = {"data": {"data-1": "value"}, "binaryData": {"dump": "3sr+rQ=="}}
    kube.create(f"/api/v1/namespaces/{namespace}/configmaps", {"metadata": {"name": "a"}, **data})
    mounted = volume("configMap")
    command = "cat /volumes/a/data-1; echo; od -An -tx1 /volumes/a/dump"
    said = output(kube, namespace, reading(command, mounted), volumes=[mounted])
    assert said.split() == ["value", "de", "ca", "fe", "ad"]


@pytest.mark.upstream(
    "[sig-storage] Secrets should be able to mount in a volume regardless of a different secret existing with same name in different namespace [Conformance] [NodeConformance]",
    needs="R",
)
def test_secret_of_its_own_namespace(kube: Client, namespace: str) -> None:
    elsewhere = kube.create("/api/v1/namespaces", {"metadata": {"name": f"{namespace}-2"}})
    try:
        create(kube, elsewhere["metadata"]["name"], "secret", value="of another")
        create(kube, namespace, "secret")
        mounted = volume("secret")
        command = "cat /volumes/a/data-1"
        assert output(kube, namespace, reading(command, mounted), volumes=[mounted]) == "value"
    finally:
        kube.delete(f"/api/v1/namespaces/{namespace}-2")


@pytest.mark.upstream(
    "[sig-storage] Projected combined should project all components that make up the projection API [Projection] [Conformance] [NodeConformance]",
    needs="R",
)
def test_all_kinds_in_one_volume(kube: Client, namespace: str) -> None:
    create(kube, namespace, "configMap", value="map")
    create(kube, namespace, "secret", value="secret")
    name = {"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}
    sources = [
        {"configMap": {"name": "a", "items": [{"key": "data-1", "path": "map"}]}},
        {"secret": {"name": "a", "items": [{"key": "data-1", "path": "secret"}]}},
        {"downwardAPI": {"items": [name]}},
    ]
    mounted = {"name": "all", "projected": {"sources": sources}}
    command = "cd /volumes/all; for file in map secret name; do cat $file; echo; done; hostname"
    said = output(kube, namespace, reading(command, mounted), volumes=[mounted]).split()
    assert said[:2] == ["map", "secret"]
    assert said[2].startswith("once-")
