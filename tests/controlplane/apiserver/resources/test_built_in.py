import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.catalogue import CATALOGUE


@pytest.mark.parametrize(
    ("kind", "namespace", "key"),
    [
        (kinds.NODE, "", b"/registry/minions/"),
        (kinds.SERVICE, "web", b"/registry/services/specs/web/"),
        (kinds.ENDPOINT_SLICE, "web", b"/registry/endpointslices/web/"),
        (kinds.LEASE, "", b"/registry/leases/"),
        (kinds.STORAGE_CLASS, "web", b"/registry/storageclasses/"),
    ],
    ids=lambda value: value.kind if isinstance(value, Kind) else "",
)
def test_objects_lie_where_kube_apiserver_keeps_them(
    kind: Kind, namespace: str, key: bytes
) -> None:
    resource = CATALOGUE.of(kind)
    assert resource.storage_range(namespace) == key
    assert resource.storage_key(namespace or "a", "b").startswith(key)


def test_scale_is_a_kind_of_another_group() -> None:
    scale = CATALOGUE.of(kinds.DEPLOYMENT).subresources["scale"]
    assert (scale.api_version, scale.kind) == ("autoscaling/v1", "Scale")
    assert "scale" not in CATALOGUE.of(kinds.POD).subresources
