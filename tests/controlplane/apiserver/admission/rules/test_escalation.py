import pytest

from podling.controlplane.apiserver.admission.rules.escalation import EscalationCheck
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow, allow_paths
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import user
from tests.controlplane.apiserver.authorization.rbac_objects import READ_PODS, binding, role

RBAC = "rbac.authorization.k8s.io"
ROOT = user("root", "system:masters")
EVERYTHING = (allow("*", "*", "*"), allow_paths("*", "*"))

INDEX = RbacIndex()
INDEX.load(
    [
        role("everything", *EVERYTHING),
        role("reader", READ_PODS),
        role("secrets", allow("get", "core", "secrets"), namespace="web"),
        role("escalate", allow("escalate", RBAC, "roles clusterroles")),
        role("escalate-one", allow("escalate", RBAC, "clusterroles", "one")),
        role("bind", allow("bind", RBAC, "clusterroles", "everything")),
        binding("admin", "ClusterRole/everything", "User/admin"),
        binding("reader", "ClusterRole/reader", "User/reader"),
        binding("reader", "ClusterRole/reader", "User/web-reader", namespace="web"),
        binding("escalator", "ClusterRole/escalate", "User/escalator"),
        binding("escalator-of-one", "ClusterRole/escalate-one", "User/escalator-of-one"),
        binding("binder", "ClusterRole/bind", "User/binder", namespace="web"),
        binding("lost", "ClusterRole/gone", "User/lost"),
    ]
)
CHECK = EscalationCheck(INDEX, RbacAuthorizer(INDEX))

AGGREGATED = role("all", aggregationRule={"clusterRoleSelectors": [{"matchLabels": {"a": "b"}}]})
SECRETS = role("s", allow("get list", "core", "secrets"), namespace="web")


@pytest.mark.parametrize(
    ("who", "written", "old"),
    [
        (ROOT, role("any", *EVERYTHING), None),
        (user("admin"), role("any", *EVERYTHING), None),
        (user("admin"), AGGREGATED, None),
        (user("reader"), role("some", allow("get", "core", "pods", "a")), None),
        (user("reader"), role("some", READ_PODS, namespace="web"), None),
        (user("web-reader"), role("some", READ_PODS, namespace="web"), None),
        (user("escalator"), role("any", *EVERYTHING), None),
        (user("escalator"), SECRETS, None),
        (user("escalator-of-one"), role("one", *EVERYTHING), role("one")),
        # A user who removes the last finalizer need not hold what the role grants.
        (user("nobody"), SECRETS, SECRETS | {"metadata": SECRETS["metadata"] | {"finalizers": []}}),
    ],
)
def test_roles_are_written_by_who_holds_them(who: User, written: Object, old: Object) -> None:
    CHECK.check_role(who, written, old)


@pytest.mark.parametrize(
    ("who", "written", "old", "text"),
    [
        (
            user("reader"),
            SECRETS,
            None,
            'roles.rbac.authorization.k8s.io "s" is forbidden: user "reader" '
            '(groups=["system:authenticated"]) is attempting to grant RBAC permissions not '
            'currently held:\n{APIGroups:[""], Resources:["secrets"], Verbs:["get" "list"]}',
        ),
        (
            user("web-reader", "team"),
            role("r", READ_PODS),
            None,
            'clusterroles.rbac.authorization.k8s.io "r" is forbidden: user "web-reader" '
            '(groups=["team" "system:authenticated"]) is attempting to grant RBAC permissions '
            'not currently held:\n{APIGroups:[""], Resources:["pods"], '
            'Verbs:["get" "list" "watch"]}',
        ),
        (
            user("lost"),
            role("r", allow_paths("get", "/b /a")),
            None,
            'clusterroles.rbac.authorization.k8s.io "r" is forbidden: user "lost" '
            '(groups=["system:authenticated"]) is attempting to grant RBAC permissions not '
            'currently held:\n{NonResourceURLs:["/a"], Verbs:["get"]}\n'
            '{NonResourceURLs:["/b"], Verbs:["get"]}; resolution errors: '
            '[clusterrole.rbac.authorization.k8s.io "gone" not found]',
        ),
        (
            user("reader"),
            AGGREGATED,
            None,
            'clusterroles.rbac.authorization.k8s.io "all" is forbidden: must have cluster-admin '
            "privileges to use the aggregationRule",
        ),
        # A user who could drop the selectors could keep others from tightening the role.
        (
            user("reader"),
            role("all"),
            AGGREGATED,
            'clusterroles.rbac.authorization.k8s.io "all" is forbidden: must have cluster-admin '
            "privileges to use the aggregationRule",
        ),
    ],
)
def test_no_user_writes_a_role_with_more_than_they_hold(
    who: User, written: Object, old: Object | None, text: str
) -> None:
    with pytest.raises(errors.Forbidden) as caught:
        CHECK.check_role(who, written, old)
    assert caught.value.message == text


def test_escalation_by_name_does_not_cover_creation() -> None:
    with pytest.raises(errors.Forbidden):
        CHECK.check_role(user("escalator-of-one"), role("one", *EVERYTHING), None)


@pytest.mark.parametrize(
    ("who", "written"),
    [
        (ROOT, binding("b", "ClusterRole/gone", "User/x")),
        (user("reader"), binding("b", "ClusterRole/reader", "User/x")),
        (user("reader"), binding("b", "ClusterRole/reader", "User/x", namespace="web")),
        (user("web-reader"), binding("b", "ClusterRole/reader", "User/x", namespace="web")),
        (user("binder"), binding("b", "ClusterRole/everything", "User/x", namespace="web")),
    ],
)
def test_bindings_are_written_by_who_holds_the_role(who: User, written: Object) -> None:
    CHECK.check_binding(who, written, None)


@pytest.mark.parametrize(
    ("who", "written"),
    [
        (user("web-reader"), binding("b", "ClusterRole/reader", "User/x")),
        (user("web-reader"), binding("b", "ClusterRole/reader", "User/x", namespace="other")),
        (user("reader"), binding("b", "Role/secrets", "User/x", namespace="web")),
        (user("binder"), binding("b", "ClusterRole/everything", "User/x")),
        (user("binder"), binding("b", "ClusterRole/reader", "User/x", namespace="web")),
    ],
)
def test_no_user_binds_more_than_they_hold(who: User, written: Object) -> None:
    with pytest.raises(errors.Forbidden, match="attempting to grant RBAC permissions not curr"):
        CHECK.check_binding(who, written, None)


def test_a_role_that_is_missing_cannot_be_bound() -> None:
    with pytest.raises(errors.NotFound) as caught:
        CHECK.check_binding(user("reader"), binding("b", "ClusterRole/gone", "User/x"), None)
    assert caught.value.message == 'clusterroles.rbac.authorization.k8s.io "gone" not found'
