"""The DefaultIngressClass admission plugin.

It assigns the default class to a new Ingress that names no IngressClass.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.admission.rules import default_class
from podling.kube import kinds

CLASS_ANNOTATION = "kubernetes.io/ingress.class"
DEFAULT_MARKS = ("ingressclass.kubernetes.io/is-default-class",)


class DefaultIngressClass:
    applies_to = (kinds.INGRESS,)
    operations = (CREATE,)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        if admission.obj is not None and not admission.subresource:
            default_class.assign(
                admission.obj,
                "ingressClassName",
                CLASS_ANNOTATION,
                self._classes.all(),
                DEFAULT_MARKS,
            )
