"""Tells a node which pod has an IP address, anywhere in the cluster.

A node may normally read only its own pods. So a feature that needs the others does two things, and
only while it is in use: its controller keeps a `PodGrant`, and its part on each node is inside
`PodDirectory.following`.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from podling.kube import kinds
from podling.kube.control.informer import Informer, InformerFactory
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object


class Pod(NamedTuple):
    """The identity of a pod that has an address of its own."""

    address: str
    namespace: str
    name: str
    labels: Mapping[str, str]
    ports: Mapping[tuple[str, str], int]
    """The numbers of its named ports, by name and protocol."""
    service_account: str = ""
    """Empty for a static pod, which must not pass for its namespace's default account."""
    node: str = ""
    uid: str = ""
    rank: tuple[bool, str] = (True, "")
    """Decides between two pods that report one address: not being deleted wins, then the newer."""

    @property
    def key(self) -> str:
        return meta.join_key(self.namespace, self.name)


def read_pod(pod: Object, address: str = "") -> Pod | None:
    """Parse a pod; None if it has no address of its own. `address` overrides its status."""
    spec, status = pod["spec"], pod.get("status") or {}
    address = address or status.get("podIP") or ""
    if not address or spec.get("hostNetwork") or status.get("phase") in pod_state.FINISHED:
        return None
    sidecars = (one for one in spec.get("initContainers") or () if one.get("restartPolicy"))
    ports = {
        (port["name"], port.get("protocol") or "TCP"): port["containerPort"]
        for container in reversed((*(spec.get("containers") or ()), *sidecars))  # The first wins.
        for port in container.get("ports") or ()
        if port.get("name")
    }
    return Pod(
        address,
        meta.namespace(pod),
        meta.name(pod),
        dict(meta.labels(pod)),
        ports,
        service_account=spec.get("serviceAccountName") or "",
        node=spec.get("nodeName") or "",
        uid=meta.uid(pod),
        rank=(not meta.is_deleting(pod), pod["metadata"].get("creationTimestamp") or ""),
    )


class PodDirectory:
    """The pods of the cluster by address. It is empty, and costs nothing, while nobody follows."""

    def __init__(self, informers: InformerFactory) -> None:
        self.by_address: dict[str, Pod] = {}
        """The current pods. Do not modify it."""
        self._informers = informers
        self._informer: Informer | None = None
        self._nodes: Informer | None = None
        self._by_key: dict[str, Pod] = {}
        self._claims: dict[str, dict[str, Pod]] = {}
        self._followers: list[Callable[[], None]] = []

    @contextlib.contextmanager
    def following(self, changed: Callable[[], None] = lambda: None) -> Iterator[None]:
        """Watch all pods during the block, and call `changed` when `by_address` has changed."""
        self._followers.append(changed)
        if self._informer is None:
            self._nodes = self._informers.informer(kinds.NODE, label_selector="!podling.io/hollow")
            self._informer = self._informers.informer(kinds.POD)
            self._informer.subscribe(self._note)
        try:
            yield
        finally:
            self._followers.remove(changed)
            if not self._followers:
                self._informers.release(self._informer)
                self._informer = None
                for table in (self.by_address, self._by_key, self._claims):
                    table.clear()

    async def wait_synced(self) -> None:
        """Inside `following`, wait until every pod is known, which needs the grant."""
        assert self._informer is not None
        assert self._nodes is not None
        await self._informer.wait_synced()
        await self._nodes.wait_synced()
        # A long list is announced in slices, and `synced` is set before the first.
        for key in self._informer.keys():  # noqa: SIM118
            if key not in self._by_key:
                self._informer.notify(self._note, key)
        for address in self._claims:
            self._choose(address)

    def _note(self, key: str) -> None:
        found = self._informer.view(key) if self._informer is not None else None
        new, old = read_pod(found) if found else None, self._by_key.get(key)
        if new == old:
            return
        if old is not None:
            del self._by_key[key], self._claims[old.address][key]
            self._choose(old.address)
        if new is not None:
            self._by_key[key] = self._claims.setdefault(new.address, {})[key] = new
            self._choose(new.address)
        for changed in self._followers:
            changed()

    def _choose(self, address: str) -> None:
        claims = list(self._claims[address].values())
        if len(claims) > 1:  # A node writes its pods' addresses, and could name another node's.
            claims = list(filter(self._is_in_range, claims)) or claims
        if claims:
            self.by_address[address] = max(claims, key=lambda pod: (pod.rank, pod.key))
        else:
            del self._claims[address], self.by_address[address]

    def _is_in_range(self, pod: Pod) -> bool:
        """Whether a pod's address is in the pod CIDR of its node."""
        node = self._nodes.view(pod.node) if self._nodes is not None else None
        ranges = ((node or {}).get("spec") or {}).get("podCIDRs") or ()
        try:
            return any(ip_address(pod.address) in ip_network(one) for one in ranges)
        except ValueError:
            return False
