"""emptyDir volumes, many volumes at once, and subPath mounts of single files."""

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import create_data, output
from podling.tools.conformance.workloads import container, is_ready, pod

MEDIA = {"default": {}, "tmpfs": {"medium": "Memory"}}


def check_says(
    kube: Client, namespace: str, medium: str, command: str, *wanted: str, **spec: object
) -> None:
    """Check a command's output in an emptyDir at /v, and that a memory-backed one is a tmpfs."""
    main = container(
        f"{command}; stat -f -c %T /v", volumeMounts=[{"name": "v", "mountPath": "/v"}]
    )
    said = output(
        kube, namespace, main, volumes=[{"name": "v", "emptyDir": MEDIA[medium]}], **spec
    ).splitlines()
    assert said[:-1] == list(wanted)
    assert medium == "default" or said[-1] == "tmpfs"


@upstream_cases(
    ("user", "mode", "medium"),
    (
        "[sig-storage] EmptyDir volumes should support (root,0644,default) [LinuxOnly] [Conformance] [NodeConformance]",
        0,
        "0644",
        "default",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (root,0644,tmpfs) [LinuxOnly] [Conformance] [NodeConformance]",
        0,
        "0644",
        "tmpfs",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (root,0666,default) [LinuxOnly] [Conformance] [NodeConformance]",
        0,
        "0666",
        "default",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (root,0666,tmpfs) [LinuxOnly] [Conformance] [NodeConformance]",
        0,
        "0666",
        "tmpfs",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (root,0777,default) [LinuxOnly] [Conformance] [NodeConformance]",
        0,
        "0777",
        "default",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (root,0777,tmpfs) [LinuxOnly] [Conformance] [NodeConformance]",
        0,
        "0777",
        "tmpfs",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (non-root,0644,default) [LinuxOnly] [Conformance] [NodeConformance]",
        1001,
        "0644",
        "default",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (non-root,0644,tmpfs) [LinuxOnly] [Conformance] [NodeConformance]",
        1001,
        "0644",
        "tmpfs",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (non-root,0666,default) [LinuxOnly] [Conformance] [NodeConformance]",
        1001,
        "0666",
        "default",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (non-root,0666,tmpfs) [LinuxOnly] [Conformance] [NodeConformance]",
        1001,
        "0666",
        "tmpfs",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (non-root,0777,tmpfs) [LinuxOnly] [Conformance] [NodeConformance]",
        1001,
        "0777",
        "tmpfs",
    ),
    (
        "[sig-storage] EmptyDir volumes should support (non-root,0777,default) [LinuxOnly] [Conformance] [NodeConformance]",
        1001,
        "0777",
        "default",
    ),
    needs="R",
)
def test_file_in_an_empty_volume(
    kube: Client, namespace: str, user: int, mode: str, medium: str
) -> None:
    command = f"echo content > /v/file; chmod {mode} /v/file; cat /v/file; stat -c '0%a %u' /v/file"
    check_says(
        kube,
        namespace,
        medium,
        command,
        "content",
        f"{mode} {user}",
        securityContext={"runAsUser": user},
    )


@upstream_cases(
    "medium",
    (
        "[sig-storage] EmptyDir volumes volume on default medium should have the correct mode [LinuxOnly] [Conformance] [NodeConformance]",
        "default",
    ),
    (
        "[sig-storage] EmptyDir volumes volume on tmpfs should have the correct mode [LinuxOnly] [Conformance] [NodeConformance]",
        "tmpfs",
    ),
    needs="R",
)
def test_mode_of_an_empty_volume(kube: Client, namespace: str, medium: str) -> None:
    # Only the permissions count: a tmpfs also has the sticky bit.
    check_says(kube, namespace, medium, "stat -c %a /v | tail -c 4", "777")


@pytest.mark.upstream(
    "[sig-storage] EmptyDir volumes pod should support shared volumes between containers [Conformance]",
    needs="R",
)
def test_shared_by_containers(kube: Client, namespace: str) -> None:
    mounts = [{"name": "v", "mountPath": "/v"}]
    reader = container(
        "until test -f /v/said; do sleep 0.1; done; cat /v/said", volumeMounts=mounts
    )
    writer = container("echo hello > /v/part; mv /v/part /v/said", volumeMounts=mounts) | {
        "name": "writer"
    }
    assert (
        output(kube, namespace, reader, writer, volumes=[{"name": "v", "emptyDir": {}}])
        == "hello\n"
    )


@pytest.mark.upstream(
    "[sig-storage] EmptyDir wrapper volumes should not conflict [Conformance]", needs="R"
)
def test_secret_beside_config_map(kube: Client, namespace: str) -> None:
    create_data(kube, namespace, "secrets", "a", {"a": "one "})
    create_data(kube, namespace, "configmaps", "a", {"b": "two"})
    volumes = [
        {"name": "s", "secret": {"secretName": "a"}},
        {"name": "c", "configMap": {"name": "a"}},
    ]
    mounts = [{"name": "s", "mountPath": "/etc/s"}, {"name": "c", "mountPath": "/etc/c"}]
    assert (
        output(
            kube,
            namespace,
            container("cat /etc/s/a /etc/c/b", volumeMounts=mounts),
            volumes=volumes,
        )
        == "one two"
    )


@pytest.mark.upstream(
    "[sig-storage] EmptyDir wrapper volumes should not cause race condition when used for configmaps [Conformance] [Serial]",
    needs="R",
)
def test_fifty_config_maps_in_five_pods(kube: Client, namespace: str) -> None:
    names = [f"map-{number}" for number in range(50)]
    for name in names:
        create_data(kube, namespace, "configmaps", name, {"name": name})
    volumes = [{"name": name, "configMap": {"name": name}} for name in names]
    mounts = [{"name": name, "mountPath": f"/etc/config/{name}"} for name in names]
    all_there = {
        "exec": {"command": ["cat", *[f"/etc/config/{name}/name" for name in names]]},
        "periodSeconds": 1,
    }
    spec = pod(container(volumeMounts=mounts, readinessProbe=all_there), volumes=volumes)
    path = f"/api/v1/namespaces/{namespace}/pods"
    for number in range(5):
        kube.create(path, {"metadata": {"name": f"a-{number}"}, "spec": spec})
    eventually(
        lambda: all(is_ready(found) for found in kube.get(path)["items"]),
        "all read all",
        within=120,
    )


@upstream_cases(
    ("source", "path"),
    (
        "[sig-storage] Subpath Atomic writer volumes should support subpaths with configmap pod [Conformance]",
        "configMap",
        "/file",
    ),
    (
        "[sig-storage] Subpath Atomic writer volumes should support subpaths with configmap pod with mountPath of existing file [Conformance]",
        "configMap",
        "/etc/resolv.conf",
    ),
    (
        "[sig-storage] Subpath Atomic writer volumes should support subpaths with projected pod [Conformance]",
        "projected",
        "/file",
    ),
    (
        "[sig-storage] Subpath Atomic writer volumes should support subpaths with secret pod [Conformance]",
        "secret",
        "/file",
    ),
    (
        "[sig-storage] Subpath Atomic writer volumes should support subpaths with downward pod [Conformance]",
        "downwardAPI",
        "/file",
    ),
    needs="R",
)
def test_single_file(kube: Client, namespace: str, source: str, path: str) -> None:
    create_data(kube, namespace, "secrets", "a", {"file": namespace})
    create_data(kube, namespace, "configmaps", "a", {"file": namespace})
    fact = {"items": [{"path": "file", "fieldRef": {"fieldPath": "metadata.namespace"}}]}
    sources: Json = {
        "configMap": {"name": "a"},
        "secret": {"secretName": "a"},
        "downwardAPI": fact,
        "projected": {"sources": [{"downwardAPI": fact}]},
    }
    mounts = [{"name": "v", "mountPath": path, "subPath": "file"}]
    main = container(f"cat {path}", volumeMounts=mounts)
    assert (
        output(kube, namespace, main, volumes=[{"name": "v", source: sources[source]}]) == namespace
    )
