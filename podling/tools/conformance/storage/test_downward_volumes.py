"""The downward API as files, in its own volume and in projected volumes."""

from math import ceil

import pytest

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


@pytest.mark.parametrize(
    ("projected", "name", "wanted"),
    [
        pytest.param(
            False,
            "limits.cpu",
            2,
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide container's cpu limit [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            "requests.cpu",
            1,
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide container's cpu request [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            "limits.memory",
            64 << 20,
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide container's memory limit [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            "requests.memory",
            32 << 20,
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide container's memory request [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "limits.cpu",
            2,
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide container's cpu limit [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "requests.cpu",
            1,
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide container's cpu request [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "limits.memory",
            64 << 20,
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide container's memory limit [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "requests.memory",
            32 << 20,
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide container's memory request [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
    ],
)
def test_resource(kube: Client, namespace: str, projected: bool, name: str, wanted: int) -> None:
    volumes = volume(projected, resource(name))
    assert output(kube, namespace, reading(resources=RESOURCES), volumes=volumes).strip() == str(
        wanted
    )


@pytest.mark.parametrize(
    ("projected", "name"),
    [
        pytest.param(
            False,
            "cpu",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide node allocatable (cpu) as default cpu limit if the limit is not set [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            "memory",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide node allocatable (memory) as default memory limit if the limit is not set [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "cpu",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide node allocatable (cpu) as default cpu limit if the limit is not set [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "memory",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide node allocatable (memory) as default memory limit if the limit is not set [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
    ],
)
def test_without_a_limit_the_node_is_the_limit(
    kube: Client, namespace: str, projected: bool, name: str
) -> None:
    ended = finish(
        kube, namespace, pod(reading(), volumes=volume(projected, resource(f"limits.{name}")))
    )
    has = kube.get(f"/api/v1/nodes/{ended['spec']['nodeName']}")["status"]["allocatable"][name]
    assert log(kube, namespace, ended["metadata"]["name"]).strip() == str(ceil(amount(has)))


@pytest.mark.parametrize(
    ("projected", "for_volume", "for_item", "mode"),
    [
        pytest.param(
            False,
            {},
            {},
            "644",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should provide podname only [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            {"defaultMode": 0o400},
            {},
            "400",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should set DefaultMode on files [LinuxOnly] [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            {},
            {"mode": 0o400},
            "400",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should set mode on item file [LinuxOnly] [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            {},
            {},
            "644",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should provide podname only [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            {"defaultMode": 0o400},
            {},
            "400",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should set DefaultMode on files [LinuxOnly] [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            {},
            {"mode": 0o400},
            "400",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should set mode on item file [LinuxOnly] [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
    ],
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


@pytest.mark.parametrize(
    ("projected", "part"),
    [
        pytest.param(
            False,
            "labels",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should update labels on modification [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            False,
            "annotations",
            marks=pytest.mark.upstream(
                "[sig-storage] Downward API volume should update annotations on modification [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "labels",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should update labels on modification [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
        pytest.param(
            True,
            "annotations",
            marks=pytest.mark.upstream(
                "[sig-storage] Projected downwardAPI should update annotations on modification [Conformance] [NodeConformance]",
                needs="R",
            ),
        ),
    ],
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
