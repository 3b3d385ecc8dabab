"""Every kind that is served lives a whole life, whatever is known of it besides its schema."""

import pytest

from podling.controlplane.apiserver.request.negotiation import PROTOBUF, YAML
from podling.controlplane.apiserver.resources.record import Resource
from podling.kube import protobuf
from podling.kube.encoding import strict_yaml
from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, FLOW_SCHEMA, VALIDATING_ADMISSION_POLICY
from podling.kube.objects import meta
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.smallest import smallest

MEDIA_TYPES = {YAML: lambda body: strict_yaml.loads(body)[0], PROTOBUF: protobuf.decode}
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


WITH_OWN_STATUS = (CUSTOM_RESOURCE_DEFINITION, FLOW_SCHEMA, VALIDATING_ADMISSION_POLICY)
"""The server itself changes these: `custom_resources`, `flow_control` and `admission` test that."""
KINDS = [each for each in CATALOGUE if each.kind not in WITH_OWN_STATUS]


@pytest.mark.parametrize("resource", KINDS, ids=lambda each: each.kind.resource)
async def test_every_kind_lives_a_whole_life(api: Api, resource: Resource) -> None:
    kind = resource.kind
    smallest_one = smallest(kind)
    name = meta.name(smallest_one)
    collection, path = kind.path("default"), kind.path("default", name)
    only = f"fieldSelector=metadata.name={name}&resourceVersion={await api.reached()}"
    watch = await api.watch(f"{collection}?{only}")
    created = await api.post(collection, smallest_one)
    assert created.status == 201, created.json["message"]
    assert (created.json["apiVersion"], created.json["kind"]) == (kind.api_version, kind.kind)

    assert (await api.get(path)).json == created.json
    listed = (await api.get(collection)).json
    assert (listed["apiVersion"], listed["kind"]) == (kind.api_version, kind.list_kind)
    names = ("apiVersion", "kind")
    assert {key: created.json[key] for key in created.json if key not in names} in listed["items"]
    for media_type, read in MEDIA_TYPES.items():
        one = read((await api.get(path, accept=media_type)).body)
        assert (one["kind"], one["metadata"]) == (kind.kind, created.json["metadata"])
        several = read((await api.get(collection, accept=media_type)).body)
        assert one["metadata"] in [item["metadata"] for item in several["items"]]
    table = (await api.get(collection, accept=TABLE)).json
    assert name in [row["object"]["metadata"]["name"] for row in table["rows"]]

    patched = await api.patch(path, {"metadata": {"labels": {"changed": "yes"}}})
    assert patched.status == 200, patched.json["message"]
    assert patched.json["metadata"]["labels"].items() >= {("changed", "yes")}
    put_back = await api.put(path, patched.json)
    assert put_back.json == patched.json

    assert (await api.delete(f"{path}?gracePeriodSeconds=0")).status == 200
    changes = [change for change, _ in await watch.events(3)]
    assert changes[:2] == ["ADDED", "MODIFIED"]
    assert changes[2] in ("DELETED", "MODIFIED")  # a namespace is only marked


async def test_a_bookmark_of_every_kind_can_be_a_table(api: Api) -> None:
    """Printers then see an object with neither name nor spec."""
    query = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    for resource in CATALOGUE:
        collection = resource.kind.path("default")
        watch = await api.watch(f"{collection}?{query}&labelSelector=none", accept=TABLE)
        [(change, table)] = await watch.events(1)
        assert (change, table["kind"]) == ("BOOKMARK", "Table"), collection
        [row] = table["rows"]
        assert row["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
