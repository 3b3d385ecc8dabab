"""Finds the faults and namespaces that a chaos run has left."""

from podling.kube import kinds


def leftovers(cluster):
    namespaces = cluster.api.request("GET", kinds.NAMESPACE.path())["items"]
    names = [each["metadata"]["name"] for each in namespaces]
    return [*cluster.chaos.list(), *(name for name in names if "chaos" in name)]
