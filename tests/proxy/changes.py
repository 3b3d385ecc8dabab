"""Informers that a test fills by itself, and single random changes of what they hold."""

import copy
from random import Random

import orjson

from podling.kube import kinds
from podling.kube.client.client import ObjectList
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta
from tests.proxy.objects import endpoint, endpoint_slice, service


class Cluster:
    """Services, EndpointSlices and Nodes, without an API server. Informers see changes at once."""

    def __init__(self, *, synced=True, nodes="!podling.io/hollow"):
        self.informers = InformerFactory(None, Random(0))
        self.objects = {}
        self._version = 0
        self._informers = [
            *map(self.informers.informer, (kinds.SERVICE, kinds.ENDPOINT_SLICE)),
            self.informers.informer(kinds.NODE, label_selector=nodes),
        ]
        for informer in self._informers if synced else ():
            informer.recall(())

    def of(self, kind):
        return next(each for each in self._informers if each.kind == kind)

    def put(self, kind, obj):
        self._version += 1
        obj = obj | {"metadata": obj["metadata"] | {"resourceVersion": str(self._version)}}
        self.objects[kind, meta.key(obj)] = obj
        self.of(kind).put(obj, orjson.dumps(obj))

    def delete(self, kind, key):
        self.of(kind).remove(self.objects.pop((kind, key)))

    async def list_again(self, kind):
        async def pages():
            yield ObjectList(self.of(kind).objects(), str(self._version))

        await self.of(kind).replace(pages())

    def listed(self):
        """Return what a new process sees: the same objects, in the order of their keys."""
        new = Cluster()
        for kind, key in sorted(self.objects, key=lambda each: each[1]):
            new.put(kind, self.objects[kind, key])
        return new

    def change(self, rng):
        """Create or delete one object, or set one field, and return a description."""
        kind, new = rng.choice(NEW)
        key = meta.key(new)
        if (kind, key) not in self.objects:
            self.put(kind, new)
            return f"create {key}"
        if rng.random() < 0.2:
            self.delete(kind, key)
            return f"delete {key}"
        path, values = rng.choice(list(VALUES[kind].items()))
        *parents, name = path.split(".")
        holder = obj = copy.deepcopy(self.objects[kind, key])
        for parent in parents:
            holder = holder[int(parent)] if parent.isdigit() else holder.setdefault(parent, {})
        holder[name] = rng.choice([each for each in values if each != holder.get(name)])
        self.put(kind, obj)
        return f"{key}: {path} = {holder[name]}"


def _slice(name, owner, *hosts):
    endpoints = [endpoint(f"127.23.65.{host}") | {"nodeName": "ab"[host % 2]} for host in hosts]
    made = endpoint_slice(endpoints, owner)
    made["metadata"]["name"] = name
    return made


NEW = [
    (kinds.SERVICE, service("web", "127.23.0.9", externalIPs=["192.0.2.1"])),
    (kinds.SERVICE, service("shop", "127.23.0.8", externalIPs=["192.0.2.1"])),
    (kinds.SERVICE, service("db", "None")),
    (kinds.ENDPOINT_SLICE, _slice("one", "web", 2, 3)),
    (kinds.ENDPOINT_SLICE, _slice("two", "shop", 2)),
    (kinds.ENDPOINT_SLICE, _slice("three", "db", 4, 3)),
    (kinds.NODE, {"metadata": {"name": "a"}, "spec": {"podCIDRs": ["127.23.65.0/24"]}}),
]
_HTTP = {"name": "http", "port": 80}
VALUES = {
    kinds.SERVICE: {
        "spec.ports": [
            [_HTTP],
            [_HTTP | {"nodePort": 30080}],
            [_HTTP | {"protocol": "UDP"}],
            [_HTTP | {"port": 81}, {"name": "other", "port": 80}],
            ["unreadable"],
        ],
        "spec.externalIPs": [[], ["192.0.2.1"], ["192.0.2.2"]],
        "spec.externalTrafficPolicy": ["Cluster", "Local"],
        "spec.internalTrafficPolicy": ["Cluster", "Local"],
        "spec.sessionAffinity": ["None", "ClientIP"],
        "spec.publishNotReadyAddresses": [False, True],
        "status.loadBalancer.ingress": [[], [{"ip": "192.0.2.2"}]],
    },
    kinds.ENDPOINT_SLICE: {
        "metadata.labels": [{"kubernetes.io/service-name": name} for name in ("web", "shop", "db")],
        "ports": [[_HTTP], [{"name": "other", "port": 9090}, _HTTP]],
        "endpoints.0.addresses": [["127.23.65.2"], ["127.23.65.4"], ["127.23.0.9"]],
        "endpoints.0.conditions": [{}, {"ready": False}, {"ready": False, "terminating": True}],
        "endpoints.0.hostname": [None, "first"],
        "endpoints.0.nodeName": ["a", "b"],
        "endpoints.0.hints": [None, {"forZones": [{"name": "east"}]}],
    },
    kinds.NODE: {
        "metadata.labels": [{}, {"topology.kubernetes.io/zone": "east"}],
        "spec.podCIDRs": [["127.23.65.0/24"], ["127.23.66.0/24"]],
    },
}
