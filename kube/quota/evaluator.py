"""The base quota evaluator, which counts objects. Kinds that use other resources extend it."""

from collections.abc import Iterable

from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import NANO, Quantity
from podling.kube.objects.resource_lists import ResourceList
from podling.kube.quota import scopes


def count(number: int) -> Quantity:
    return Quantity(number * NANO)


ONE = count(1)


class Evaluator:
    """Counts the objects of a kind for quotas, as `count/deployments.apps` and under legacy
    names.
    """

    def __init__(self, kind: Kind, *aliases: str) -> None:
        self.kind = kind
        self._names = frozenset({f"count/{kind.resource}", *aliases})

    def matching(self, names: Iterable[str]) -> set[str]:
        """Return the quota resources among `names` that objects of this kind may use."""
        return {name for name in names if name in self._names or self.uses(name)}

    def uses(self, name: str) -> bool:
        """Whether objects of this kind use the named resource, apart from their object count."""
        return False

    def in_scope(self, expression: Object, obj: Object) -> bool:
        """Whether the object is in the scope that one expression describes."""
        return False

    def is_charged(self, new: Object, old: Object | None, subresource: str) -> bool:
        """Return whether a write may change the quota usage. `old` is None for a create."""
        return old is None and not subresource

    def missing(self, required: Iterable[str], obj: Object) -> str:
        """Return the requests and limits that the `required` quota resources demand but the object
        omits.
        """
        return ""

    def usage(self, obj: Object, now: float) -> ResourceList:
        """Return the object's quota usage. Raises ValueError."""
        return dict.fromkeys(self._names, ONE)

    def is_for(self, quota: Object, obj: Object) -> bool:
        """Whether the object is in all the scopes of the quota."""
        return all(self.in_scope(expression, obj) for expression in scopes.expressions(quota))
