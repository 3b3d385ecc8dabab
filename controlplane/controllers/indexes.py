"""The informer indexes that controllers share.

Informers are also shared with other components, such as the scheduler, so the index names have a
prefix. Each function is defined once, because an informer identifies an index by its function.
Lookups return views (`Informer.view`), which must not be modified.
"""

from functools import partial

from podling.controlplane.controllers import pod_state
from podling.kube.control.informer import Informer
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.label_selectors import LabelSelector
from podling.kube.objects.meta import Object

NAMESPACE_INDEX = "controllers/namespace"
NODE_INDEX = "controllers/node"
CONTROLLER_INDEX = "controllers/controller"
LABEL_INDEX = "controllers/label"
SELECTOR_INDEX = "controllers/selector"


def by_namespace(obj: Object) -> list[str]:
    """Index an object by its namespace (NAMESPACE_INDEX)."""
    return [meta.namespace(obj)]


def by_node(pod: Object) -> list[str]:
    """Index a pod by the name of its node, or "" if it is not bound (NODE_INDEX)."""
    return [pod_state.node_name(pod)]


def by_controller(obj: Object) -> list[str]:
    """Index an object by namespace and its controller's UID, which may be empty (CONTROLLER_INDEX).

    A controller is in the namespace of its dependents: references across namespaces do not count.
    """
    controller = meta.controller_of(obj) or {}
    return [_controlled(meta.namespace(obj), controller.get("uid", ""))]


def by_label(obj: Object) -> list[str]:
    """Index an object by its namespace, alone and combined with each label (LABEL_INDEX)."""
    namespace = meta.namespace(obj)
    return [namespace, *[f"{namespace}/{key}={text}" for key, text in meta.labels(obj).items()]]


def by_selector(obj: Object) -> list[str]:
    """Index an object by each label that its `spec.selector` requires (SELECTOR_INDEX)."""
    written = (obj.get("spec") or {}).get("selector") or {}
    is_map = all(isinstance(value, str) for value in written.values())  # as that of a Service
    required = written if is_map else written.get("matchLabels") or {}
    namespace = meta.namespace(obj)
    return [f"{namespace}/{key}={text}" for key, text in required.items()] or [namespace]


def may_select(informer: Informer, obj: Object) -> list[Object]:
    """Return the objects that might select `obj`: their selectors require one of its labels, or
    none.
    """
    if not len(informer):
        return []
    return informer.views(informer.keys_by_any(SELECTOR_INDEX, by_label(obj)))


def selected(informer: Informer, namespace: str, selector: LabelSelector) -> list[Object]:
    """Return the objects in a namespace that match `selector`, using LABEL_INDEX."""
    required = [
        f"{namespace}/{each.key}={min(each.values)}"
        for each in selector.requirements
        if each.operator in (label_selectors.EQUALS, label_selectors.IN) and len(each.values) == 1
    ]
    rarest = min([*required, namespace], key=partial(informer.count_by_index, LABEL_INDEX))
    return _matching(informer, informer.keys_by_index(LABEL_INDEX, rarest), selector)


def _matching(informer: Informer, keys: list[str], selector: LabelSelector) -> list[Object]:
    return informer.views(key for key in keys if selector.matches(informer.labels(key) or {}))


def _controlled(namespace: str, uid: str) -> str:
    return f"{namespace}/{uid}"


def controlled_by(informer: Informer, owner: Object) -> list[Object]:
    """The objects whose controller is `owner`."""
    value = _controlled(meta.namespace(owner), meta.uid(owner))
    return informer.views(informer.keys_by_index(CONTROLLER_INDEX, value))


def count_controlled_by(informer: Informer, owner: Object) -> int:
    value = _controlled(meta.namespace(owner), meta.uid(owner))
    return informer.count_by_index(CONTROLLER_INDEX, value)


def siblings(informer: Informer, obj: Object) -> list[Object]:
    """The objects that have the same controller as `obj`, itself included; `obj` alone if none."""
    controller = meta.controller_of(obj)
    if controller is None:
        return [obj]
    value = _controlled(meta.namespace(obj), controller.get("uid", ""))
    return informer.views(informer.keys_by_index(CONTROLLER_INDEX, value))


def candidates(informer: Informer, owner: Object, selector: LabelSelector) -> list[Object]:
    """Return the objects for `ownership.claim` to consider: the owner's own, and matching
    orphans.
    """
    orphans = informer.keys_by_index(CONTROLLER_INDEX, _controlled(meta.namespace(owner), ""))
    return controlled_by(informer, owner) + _matching(informer, orphans, selector)
