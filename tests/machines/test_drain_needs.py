"""A drain leaves a volume where it is unless its pod can run on the other machine."""

import pytest

from tests.machines.database import stateful_set
from tests.machines.lan import until

MAP = "podling image map shop -- sh -c 'echo run >>/data/runs; exec sleep 999'"
DRAIN = "podling kubectl drain node-vm2 --timeout 120s"


@pytest.mark.release
def test_a_volume_moves_only_once_the_other_machine_has_the_mapping(lan):
    first, second = lan.cluster("node", options="--timings local")
    second(MAP)
    first("podling kubectl cordon node-vm1")
    first("podling kubectl create secret generic login --from-literal .dockercfg={}")
    mount = {"name": "data", "mountPath": "/data"}
    shop = stateful_set("shop", {"name": "c", "image": "shop", "volumeMounts": [mount]})
    shop["spec"]["template"]["spec"] |= {
        "imagePullSecrets": [{"name": "login"}],
        "terminationGracePeriodSeconds": 1,
    }
    first.apply(shop)
    until(first, "podling kubectl exec shop-0 -- cat /data/runs", "run\n")
    until(first, "podling kubectl get pv -o yaml", '"state":"open"')
    first("podling kubectl uncordon node-vm1")

    first(DRAIN)
    until(first, "podling status", 'node-vm1: it lacks the mapping of the image "shop"')
    first("podling kubectl uncordon node-vm2")
    until(first, "podling kubectl exec shop-0 -- cat /data/runs", "run\nrun\n")

    first(MAP)
    first(DRAIN)
    until(first, "podling kubectl exec shop-0 -- cat /data/runs", "run\nrun\nrun\n")
