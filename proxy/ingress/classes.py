"""Decides from the IngressClasses which Ingresses Podling serves. Pure."""

from collections.abc import Sequence

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.ingress import names


def is_default(ingress_class: Object) -> bool:
    return meta.annotations(ingress_class).get(names.DEFAULT_CLASS_ANNOTATION) == "true"


def is_ours(ingress_class: Object) -> bool:
    return (ingress_class.get("spec") or {}).get("controller") == names.CONTROLLER


def served(classes: Sequence[Object]) -> frozenset[str]:
    """Return the class names that Podling serves. The empty name stands for no class."""
    defaults = [is_ours(one) for one in classes if is_default(one)]
    classless = [""] if defaults and all(defaults) else []
    return frozenset([*classless, *(meta.name(one) for one in classes if is_ours(one))])


def why_unserved(name: str, classes: Sequence[Object]) -> str:
    """Return the problem and its remedy if no IngressClass covers this class name."""
    remedy = f"set ingressClassName to {names.CLASS}"
    if not name and not any(map(is_default, classes)):
        return f"the Ingress has no class, and no IngressClass is the default; {remedy}"
    if name and name not in map(meta.name, classes):
        other = f"create an IngressClass {name} with the controller {names.CONTROLLER}"
        return f"there is no IngressClass {name}; {remedy}, or {other}"
    return ""


def built_in(*, default: bool) -> Object:
    """Return the IngressClass `podling`."""
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "IngressClass",
        "metadata": {
            "name": names.CLASS,
            "annotations": {names.DEFAULT_CLASS_ANNOTATION: "true" if default else "false"},
        },
        "spec": {"controller": names.CONTROLLER},
    }
