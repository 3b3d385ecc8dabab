import pytest

from podling.node.kubelet.containers import references
from podling.node.kubelet.containers.references import MissingReferenceError, Reference, Sources
from tests.node.kubelet.builders import pod


@pytest.mark.parametrize(("field", "kind"), [("configMap", "ConfigMap"), ("secret", "Secret")])
@pytest.mark.parametrize(
    ("source", "rest"), [({}, ("", False)), ({"name": "a", "optional": True}, ("a", True))]
)
def test_an_object_is_found_wherever_a_pod_can_name_it(field, kind, source, rest):
    spec = {
        "envFrom": [{f"{field}Ref": source}],
        "env": [{}, {"valueFrom": {f"{field}KeyRef": source}}],
    }
    volumes = [{"projected": {}}, {field: source}, {"projected": {"sources": [{field: source}]}}]
    found = [*references.of_environment(spec), *references.of_volumes(pod(volumes=volumes))]
    assert found == [Reference(kind, *rest)] * 4


def test_a_trust_bundle_needs_all_objects_of_its_kind():
    volume = {"projected": {"sources": [{"clusterTrustBundle": {"name": "a"}}]}}
    assert list(references.of_volume(volume)) == [Reference("ClusterTrustBundle", "")]


@pytest.mark.parametrize(("kind", "field"), [("ConfigMap", "binaryData"), ("Secret", "data")])
def test_an_object_may_be_empty_but_not_garbled(kind, field):
    sources = Sources({(kind, "empty"): {}, (kind, "bad"): {field: {"k": "a"}}})
    assert sources.data(Reference(kind, "empty")) == {}
    with pytest.raises(MissingReferenceError, match="not base64"):
        sources.data(Reference(kind, "bad"))
