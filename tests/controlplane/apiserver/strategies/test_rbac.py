"""What the strategies add to `access.rbac_validation`."""

from podling.controlplane.apiserver.strategies import STRATEGIES
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role


def test_names_may_have_colons() -> None:
    strategy = STRATEGIES[kinds.CLUSTER_ROLE]
    assert strategy.validate(role("system:node")) == []
    assert len(strategy.validate(role("a/b"))) == 1


def test_a_binding_keeps_its_role() -> None:
    strategy = STRATEGIES[kinds.CLUSTER_ROLE_BINDING]
    old, new = binding("b", "ClusterRole/a"), binding("b", "ClusterRole/b")
    (error,) = strategy.validate_update(new, old)
    assert str(error).endswith("field is immutable")


def test_a_binding_that_was_stored_without_defaults_can_be_changed() -> None:
    strategy = STRATEGIES[kinds.CLUSTER_ROLE_BINDING]
    old: Object = binding("b", "ClusterRole/a")
    assert strategy.validate_update({**old, "subjects": []}, old) == []
