"""Which objects of a run are compared."""

import pytest

from podling.tools.explore.observing.ignoring import Ignored
from podling.tools.explore.observing.journal import Journal


@pytest.mark.release
def test_an_orphan_is_compared_only_until_a_workload_adopts_it(podling_api):
    def is_compared():
        journal.poll()
        return any(key.kind == "Pod" for key in journal.snapshot.now)

    journal = Journal(podling_api.api, podling_api.api, Ignored([]))
    spec = {"containers": [{"name": "a", "image": "a"}]}
    podling_api.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec})
    assert is_compared()
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "a", "uid": "1"}
    podling_api.patch("pod/a", {"metadata": {"ownerReferences": [owner | {"controller": True}]}})
    assert not is_compared()
