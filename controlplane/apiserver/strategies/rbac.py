"""Roles and bindings; who may write them is for admission to say."""

from podling.controlplane.apiserver.strategies import rbac_validation
from podling.controlplane.apiserver.strategies.base import BaseStrategy
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object


class RoleStrategy(BaseStrategy):
    """Of Role and ClusterRole."""

    allow_create_on_update = True

    def name_errors(self, name: str) -> list[str]:
        return names.path_segment_errors(name)

    def validate(self, obj: Object) -> list[FieldError]:
        return super().validate(obj) + rbac_validation.role_errors(obj)


class RoleBindingStrategy(BaseStrategy):
    """Of RoleBinding and ClusterRoleBinding."""

    allow_create_on_update = True

    def name_errors(self, name: str) -> list[str]:
        return names.path_segment_errors(name)

    def default(self, obj: Object) -> None:
        rbac_validation.default_binding(obj)

    def validate(self, obj: Object) -> list[FieldError]:
        return super().validate(obj) + rbac_validation.binding_errors(obj)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        found = super().validate_update(new, old)
        if new.get("roleRef") != old.get("roleRef"):
            found.append(FieldError.invalid("roleRef", new.get("roleRef"), IMMUTABLE))
        return found
