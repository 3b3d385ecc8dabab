"""Builds a node's Lease."""

from tests.twin import objects as a


def lease(name="node-a", **spec):
    return a.meta(a.thing("Lease", name, spec=spec), namespace="kube-node-lease")
