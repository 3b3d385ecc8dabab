from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.smallest import smallest


def default(kind: Kind, name: str, mark: str) -> Object:
    obj = smallest(kind, name)
    obj["metadata"] = {"name": name, "annotations": {mark: "true"}}
    return obj


async def test_who_names_no_class_gets_the_default_one(api: Api) -> None:
    claims, ingresses = kinds.PERSISTENT_VOLUME_CLAIM, kinds.INGRESS
    for kind, classes, group, field, first in (
        (claims, kinds.STORAGE_CLASS, "storageclass", "storageClassName", "podling-local"),
        (ingresses, kinds.INGRESS_CLASS, "ingressclass", "ingressClassName", None),
    ):
        without = await api.create(kind.path("default"), smallest(kind, "without"))
        assert without["spec"].get(field) == first
        mark = f"{group}.kubernetes.io/is-default-class"
        for name in ("plain", "fast"):
            await api.create(classes.path(), default(classes, name, mark))
        await api.reached()
        made = await api.create(kind.path("default"), smallest(kind, "with"))
        assert made["spec"][field] == "fast"
        named = smallest(kind, "named")
        named["spec"] = {**named["spec"], field: "own"}
        assert (await api.create(kind.path("default"), named))["spec"][field] == "own"


async def test_a_claim_that_is_deleted_waits_for_its_users(api: Api) -> None:
    claims = kinds.PERSISTENT_VOLUME_CLAIM.path("default")
    await api.create(claims, smallest(kinds.PERSISTENT_VOLUME_CLAIM))
    assert (await api.delete(f"{claims}/a")).status == 200
    waiting = (await api.get(f"{claims}/a")).json["metadata"]
    assert waiting["finalizers"] == ["kubernetes.io/pvc-protection"]
    assert "deletionTimestamp" in waiting
