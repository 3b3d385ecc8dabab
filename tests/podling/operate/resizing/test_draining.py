"""Which volumes keep a node from leaving."""

import pytest

from podling.kube.objects import own_volumes
from podling.operate.resizing.draining import is_on


def pinned(operator):
    term = {"key": "kubernetes.io/hostname", "operator": operator, "values": ["node-2"]}
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [term]}]}}}


@pytest.mark.parametrize(
    ("spec", "is_there"),
    [
        ({"csi": {"driver": own_volumes.LOCAL, "volumeHandle": "node-2/pvc-1"}}, True),
        ({"csi": {"driver": own_volumes.LOCAL, "volumeHandle": "node-21/pvc-1"}}, False),
        ({"csi": {"driver": own_volumes.SHARED, "volumeHandle": "pvc-1"}}, False),
        (pinned("In"), True),
        (pinned("NotIn"), False),
    ],
)
def test_a_volume_is_on_the_node_that_has_it_or_to_which_it_is_pinned(spec, is_there):
    assert is_on({"spec": spec}, "node-2") == is_there
