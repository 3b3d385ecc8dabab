"""The default roles and bindings grant what those of a real kube-apiserver do."""

import re

from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from tests.controlplane.apiserver.authorization.real_roles import RECORD, grants, parse, show

ONLY_FOR_PORTWORX = """
ClusterRole/system:controller:expand-controller
  :services: get
ClusterRole/system:controller:persistent-volume-binder
  :services: get
"""
NEWER_THAN_THE_RECORD = (
    r"cluster-?trust-?bundle|device-?taint|podcertificaterequest|storage-version-migrator",
    r"system:(aggregate-to-\w+|node) events.k8s.io:events: ",
    r"node-controller coordination.k8s.io:leases: (get|list|watch)",
    r"pvc-protection-controller :persistentvolumeclaims/status: update",
    r"(resource-claim-controller|kube-scheduler) resource.k8s.io:resourceclaims",
    r"system:monitoring /(flagz|statusz) get",
)


def own_grants():
    objects = policy.objects()
    return {
        one
        for obj in objects
        for one in grants(obj)
        if not re.search("/(podling|kubeadm):", one[0])
    }


def test_nothing_is_missing():
    assert show(parse(RECORD.read_text()) - own_grants()) == ONLY_FOR_PORTWORX.lstrip()


def test_only_the_features_of_later_versions_get_more():
    newer = re.compile("|".join(NEWER_THAN_THE_RECORD))
    more = own_grants() - parse(RECORD.read_text())
    assert not show(each for each in more if not newer.search(" ".join(each)))
