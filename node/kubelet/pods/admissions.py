"""The pods that this node has taken, and whether it takes one more."""

from collections.abc import Sequence
from functools import partial

from podling.aiokit.shared_reads import SharedReads
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import Informer
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.qos import qos_class
from podling.node.kubelet.planning import admission, resize, sysctls
from podling.node.kubelet.planning.admission import Rejection


class Admissions:
    """What a pod takes of the node is its own from `admit`, or `keep`, until `release`."""

    def __init__(
        self, client: Client, node: Informer, node_name: str, unsafe_sysctls: Sequence[str] = ()
    ) -> None:
        """`node`: the informer of this node alone."""
        self._client = client
        self._node = node
        self._classes = SharedReads[str, Object](partial(client.get, kinds.RUNTIME_CLASS))
        self._unsafe_sysctls = unsafe_sysctls
        self._name = node_name
        self._reserved = admission.Reservations()
        self._allocations: dict[str, resize.Allocation] = {}
        self._pending: dict[str, tuple[Object, Rejection]] = {}
        """Resizes that wait, by the pod's uid; the oldest first."""
        self.refusal: Rejection | None = None
        """Why the node takes no pod at all for now."""

    def keep(self, pod: Object) -> None:
        """The pod has been taken before: it runs here."""
        self._take(resize.with_allocation(pod, resize.recorded(pod)))

    async def admit(self, pod: Object) -> Rejection | None:
        """Take the pod, or say why not. Raises the client's errors."""
        if text := sysctls.forbidden(pod, self._unsafe_sysctls):
            return Rejection("SysctlForbidden", text)
        if self.refusal is not None:
            return self.refusal
        node = self._node.get(self._name)
        rejection = None if node is None else self._check(pod, node)
        if rejection is not None:
            # The scheduler may know of labels, taints and resources that have not come here yet.
            rejection = self._check(pod, await self._client.get(kinds.NODE, self._name))
        if rejection is None:
            self._take(pod)
        return rejection

    async def runtime_handler(self, pod: Object) -> str:
        """That of the pod's RuntimeClass; empty if it has none. Raises the client's errors."""
        name = pod["spec"].get("runtimeClassName")
        return (await self._classes.get(name))["handler"] if name else ""

    def allocation(self, pod: Object) -> resize.Allocation | None:
        """The resources that its containers hold; None before admission and after release."""
        return self._allocations.get(meta.uid(pod))

    def resize(self, pod: Object) -> Rejection | None:
        """Allocate what an admitted pod desires now, or say why not."""
        node = self._node.get(self._name) or {}
        rejection = admission.check_resize(pod, node, self._reserved) or self._give_way(pod, node)
        if rejection is None:
            self._take(pod)
            self.cancel_resize(meta.uid(pod))
        else:
            self._pending[meta.uid(pod)] = pod, rejection
        return rejection

    def cancel_resize(self, uid: str) -> None:
        """The pod waits for no room any more."""
        self._pending.pop(uid, None)

    def release(self, uid: str) -> None:
        """The pod needs nothing any more."""
        self._allocations.pop(uid, None)
        self._reserved.remove(uid)
        self.cancel_resize(uid)

    def _give_way(self, pod: Object, node: Object) -> Rejection | None:
        """A resize that waits goes on waiting while one that comes before it fits, too."""
        if meta.uid(pod) not in self._pending:
            return None
        for other in sorted((each for each, _ in self._pending.values()), key=_resize_order):
            if meta.uid(other) == meta.uid(pod):
                break
            if admission.check_resize(other, node, self._reserved) is None:
                return self._pending[meta.uid(pod)][1]
        return None

    def _take(self, pod: Object) -> None:
        self._allocations[meta.uid(pod)] = resize.desired(pod)
        self._reserved.add(pod)

    def _check(self, pod: Object, node: Object) -> Rejection | None:
        return admission.check(pod, node, self._reserved)


def _resize_order(pod: Object) -> tuple[int, bool]:
    return -(pod["spec"].get("priority") or 0), qos_class(pod["spec"]) != "Guaranteed"
