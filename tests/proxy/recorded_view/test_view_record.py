"""A node's record keeps all that decides routes and access, and nothing else."""

import json

import pytest

from podling.kube import kinds
from podling.proxy.mesh.names import PREFIX
from podling.proxy.recorded_view import view_record

METADATA = "name namespace uid labels creationTimestamp deletionTimestamp"
CLASS = "ingressclass.kubernetes.io/is-default-class"


def having(names):
    return dict.fromkeys(names.split(), "a")


def with_extras(value):
    if isinstance(value, dict):
        return {name: with_extras(each) for name, each in value.items()} | {"extra": "hunter2"}
    return list(map(with_extras, value)) if isinstance(value, list) else value


CONTAINERS = {name: [having("ports restartPolicy")] for name in ("containers", "initContainers")}
POD_SPEC = having("nodeName hostNetwork serviceAccountName") | CONTAINERS


@pytest.mark.parametrize(
    ("kind", "content", "annotations"),
    [
        (kinds.SERVICE, having("spec status"), PREFIX),
        (kinds.ENDPOINT_SLICE, having("addressType endpoints ports"), ""),
        (kinds.INGRESS, having("spec"), f"{PREFIX} {CLASS} other"),
        (kinds.INGRESS_CLASS, having("spec"), CLASS),
        (kinds.NETWORK_POLICY, having("spec"), ""),
        (kinds.NAMESPACE, {}, PREFIX),
        (kinds.NODE, {"spec": having("podCIDRs"), "status": having("addresses")}, ""),
        (kinds.POD, {"spec": POD_SPEC, "status": having("podIP phase")}, ""),
    ],
)
def test_each_kind_keeps_what_the_proxies_read(kind, content, annotations):
    kept = having("apiVersion kind") | {"metadata": having(METADATA)} | content
    obj = with_extras(kept)
    obj["metadata"] |= {"resourceVersion": "7", "annotations": having(f"{PREFIX} {CLASS} other")}
    kept["metadata"] |= {"resourceVersion": "0", "annotations": having(annotations)}
    assert json.loads(view_record.trim(kind, obj)) == kept
