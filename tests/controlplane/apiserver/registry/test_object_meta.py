"""Metadata that the server corrects, and metadata that it refuses."""

from tests.controlplane.apiserver.api import CONFIG_MAPS, Api, config_map


async def test_the_namespace_of_a_cluster_scoped_object_is_dropped(api: Api) -> None:
    node = {"metadata": {"name": "a", "namespace": "default"}}
    assert "namespace" not in (await api.create("/api/v1/nodes", node))["metadata"]
    for write in (api.put, api.apply):
        reply = await write("/api/v1/nodes/a", node)
        assert reply.status == 200
        assert "namespace" not in reply.json["metadata"]


async def test_a_write_without_metadata_does_not_remove_finalizers(api: Api) -> None:
    await api.create(CONFIG_MAPS, config_map("a", finalizers=["example.com/keep"]))
    for write in (api.put, api.patch):
        assert (await write(f"{CONFIG_MAPS}/a", {"metadata": None})).status == 400


async def test_duplicate_owner_references_are_dropped_with_a_warning(api: Api) -> None:
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u", "controller": True}
    twice = config_map("a", ownerReferences=[owner, owner])
    for reply in (await api.post(CONFIG_MAPS, twice), await api.put(f"{CONFIG_MAPS}/a", twice)):
        assert reply.json["metadata"]["ownerReferences"] == [owner]
        assert "duplicate UID(s) observed: u" in reply.headers["Warning"]


async def test_a_failed_precondition_names_the_kind(api: Api) -> None:
    await api.create(CONFIG_MAPS, config_map("a"))
    refused = await api.delete(f"{CONFIG_MAPS}/a", {"preconditions": {"uid": "other"}})
    assert refused.json["message"].startswith('Operation cannot be fulfilled on ConfigMap "a"')
