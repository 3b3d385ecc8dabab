"""A webhook in a pod on one machine, called by the replicas of all."""

import pytest

from tests.machines.webhook_pod import objects
from tests.waiting import eventually

pytestmark = pytest.mark.release


def test_a_replica_without_a_node_reaches_a_webhook_too(lan, tmp_path_factory):
    machines = first, _ = lan.cluster("replica")
    first.apply(*objects(tmp_path_factory.mktemp("hook")))
    for each in machines:
        line = f"podling kubectl create quota a --server https://{each.address}:6443"

        def output(line=line):
            return first.run(line).stdout

        eventually(lambda: "denied the request: not today" in output(), 30, output)
