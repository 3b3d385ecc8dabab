"""The downward API as files, in its own volume and in projected volumes."""

from math import ceil

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import amount, finish, log, output, start
from podling.tools.conformance.workloads import container, pod

RESOURCES = {
    "requests": {"cpu": "250m", "memory": "32Mi"},
    "limits": {"cpu": "1250m", "memory": "64Mi"},
}


def volume(projected: bool, item: Json, **fields: object) -> list[Json]:
    """Return a volume list with the downward API volume `v`, which has the single file `fact`."""
    source = {"items": [{"path": "fact", **item}]}
    if projected:
        return [{"name": "v", "projected": {"sources": [{"downwardAPI": source}], **fields}}]
    return [{"name": "v", "downwardAPI": {**source, **fields}}]


def field(path: str) -> Json:
    return {"fieldRef": {"fieldPath": path}}


def resource(name: str) -> Json:
    return {"resourceFieldRef": {"containerName": "main", "resource": name}}


def reading(command: str = "cat /v/fact", **fields: object) -> Json:
    return container(command, volumeMounts=[{"name": "v", "mountPath": "/v"}], **fields)


@upstream_cases(
    ("projected", "name", "wanted"),
    (
        "[sig-storage] Downward API volume should provide container's cpu limit [Conformance] [NodeConformance]",
        False,
        "limits.cpu",
        2,
    ),
    (
        "[sig-storage] Downward API volume should provide container's cpu request [Conformance] [NodeConformance]",
        False,
        "requests.cpu",
        1,
    ),
    (
        "[sig-storage] Downward API volume should provide container's memory limit [Conformance] [NodeConformance]",
        False,
        "limits.memory",
        64 << 20,
    ),
    (
        "[sig-storage] Downward API volume should provide container's memory request [Conformance] [NodeConformance]",
        False,
        "requests.memory",
        32 << 20,
    ),
    (
        "[sig-storage] Projected downwardAPI should provide container's cpu limit [Conformance] [NodeConformance]",
        True,
        "limits.cpu",
        2,
    ),
    (
        "[sig-storage] Projected downwardAPI should provide container's cpu request [Conformance] [NodeConformance]",
        True,
        "requests.cpu",
        1,
    ),
    (
        "[sig-storage] Projected downwardAPI should provide container's memory limit [Conformance] [NodeConformance]",
        True,
        "limits.memory",
        64 << 20,
    ),
    (
        "[sig-storage] Projected downwardAPI should provide container's memory request [Conformance] [NodeConformance]",
        True,
        "requests.memory",
        32 << 20,
    ),
    needs="R",
)
def test_resource(kube: Client, namespace: str, projected: bool, name: str, wanted: int) -> None:
    volumes = volume(projected, resource(name))
    assert output(kube, namespace, reading(resources=RESOURCES), volumes=volumes).strip() == str(
        wanted
    )


@upstream_cases(
    ("projected", "name"),
    (
        "[sig-storage] Downward API volume should provide node allocatable (cpu) as default cpu limit if the limit is not set [Conformance] [NodeConformance]",
        False,
        "cpu",
    ),
    (
        "[sig-storage] Downward API volume should provide node allocatable (memory) as default memory limit if the limit is not set [Conformance] [NodeConformance]",
        False,
        "memory",
    ),
    (
        "[sig-storage] Projected downwardAPI should provide node allocatable (cpu) as default cpu limit if the limit is not set [Conformance] [NodeConformance]",
        True,
        "cpu",
    ),
    (
        "[sig-storage] Projected downwardAPI should provide node allocatable (memory) as default memory limit if the limit is not set [Conformance] [NodeConformance]",
        True,
        "memory",
    ),
    needs="R",
)
def test_without_a_limit_the_node_is_the_limit(
    kube: Client, namespace: str, projected: bool, name: str
) -> None:
    ended = finish(
        kube, namespace, pod(reading(), volumes=volume(projected, resource(f"limits.{name}")))
    )
    has = kube.get(f"/api/v1/nodes/{ended['spec']['nodeName']}")["status"]["allocatable"][name]
    assert log(kube, namespace, ended["metadata"]["name"]).strip() == str(ceil(amount(has)))


@upstream_cases(
    ("projected", "for_volume", "for_item", "mode"),
    (
        "[sig-storage] Downward API volume should provide podname only [Conformance] [NodeConformance]",
        False,
        {},
        {},
        "644",
    ),
    (
        "[sig-storage] Downward API volume should set DefaultMode on files [LinuxOnly] [Conformance] [NodeConformance]",
        False,
        {"defaultMode": 0o400},
        {},
        "400",
    ),
    (
        "[sig-storage] Downward API volume should set mode on item file [LinuxOnly] [Conformance] [NodeConformance]",
        False,
        {},
        {"mode": 0o400},
        "400",
    ),
    (
        "[sig-storage] Projected downwardAPI should provide podname only [Conformance] [NodeConformance]",
        True,
        {},
        {},
        "644",
    ),
    (
        "[sig-storage] Projected downwardAPI should set DefaultMode on files [LinuxOnly] [Conformance] [NodeConformance]",
        True,
        {"defaultMode": 0o400},
        {},
        "400",
    ),
    (
        "[sig-storage] Projected downwardAPI should set mode on item file [LinuxOnly] [Conformance] [NodeConformance]",
        True,
        {},
        {"mode": 0o400},
        "400",
    ),
    needs="R",
)
def test_name(
    kube: Client, namespace: str, projected: bool, for_volume: Json, for_item: Json, mode: str
) -> None:
    volumes = volume(projected, {**field("metadata.name"), **for_item}, **for_volume)
    ended = finish(
        kube, namespace, pod(reading("cat /v/fact; echo; stat -L -c %a /v/fact"), volumes=volumes)
    )
    name = ended["metadata"]["name"]
    assert log(kube, namespace, name).split() == [name, mode]


@upstream_cases(
    ("projected", "part"),
    (
        "[sig-storage] Downward API volume should update labels on modification [Conformance] [NodeConformance]",
        False,
        "labels",
    ),
    (
        "[sig-storage] Downward API volume should update annotations on modification [Conformance] [NodeConformance]",
        False,
        "annotations",
    ),
    (
        "[sig-storage] Projected downwardAPI should update labels on modification [Conformance] [NodeConformance]",
        True,
        "labels",
    ),
    (
        "[sig-storage] Projected downwardAPI should update annotations on modification [Conformance] [NodeConformance]",
        True,
        "annotations",
    ),
    needs="R",
)
def test_update(kube: Client, namespace: str, projected: bool, part: str) -> None:
    loop = reading("while :; do cat /v/fact; echo; sleep 1; done")
    spec = pod(loop, volumes=volume(projected, field(f"metadata.{part}")))
    start(kube, namespace, "a", spec, **{part: {"word": "old"}})
    eventually(lambda: 'word="old"\n' in log(kube, namespace, "a"), "it reads the old word")
    kube.patch(f"/api/v1/namespaces/{namespace}/pods/a", {"metadata": {part: {"word": "new"}}})
    eventually(
        lambda: 'word="new"\n' in log(kube, namespace, "a"), "it reads the new word", within=150
    )
