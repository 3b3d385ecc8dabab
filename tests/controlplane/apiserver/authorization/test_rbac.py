import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow, allow_paths
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user
from tests.controlplane.apiserver.authorization.rbac_objects import READ_PODS, binding, role


def index(*objects: Object) -> RbacIndex:
    made = RbacIndex()
    made.load(objects)
    return made


OBJECTS = (
    role("admin", allow("*", "*", "*"), allow_paths("*", "*")),
    role("reader", READ_PODS),
    role("reader", allow("get", "core", "secrets"), namespace="web"),
    binding("admins", "ClusterRole/admin", "User/root", "Group/admins"),
    binding("everywhere", "ClusterRole/reader", "ServiceAccount/ci/deployer"),
    binding("readers", "ClusterRole/reader", "User/ann", namespace="web"),
    binding("secrets", "Role/reader", "Group/team", "ServiceAccount/app", namespace="web"),
    binding("no-namespace", "ClusterRole/admin", "ServiceAccount/app"),
)


@pytest.mark.parametrize(
    ("who", "requested", "reason"),
    [
        (
            user("root"),
            "get /metrics",
            'ClusterRoleBinding "admins" of ClusterRole "admin" to User "root"',
        ),
        (
            user("bob", "admins"),
            "delete nodes n1",
            'ClusterRoleBinding "admins" of ClusterRole "admin" to Group "admins"',
        ),
        (
            user("ann"),
            "list pods web/",
            'RoleBinding "readers/web" of ClusterRole "reader" to User "ann"',
        ),
        (
            user("bob", "team"),
            "get secrets web/s",
            'RoleBinding "secrets/web" of Role "reader" to Group "team"',
        ),
        (
            user("system:serviceaccount:web:app"),
            "get secrets web/s",
            'RoleBinding "secrets/web" of Role "reader" to ServiceAccount "app/web"',
        ),
        (
            user("system:serviceaccount:ci:deployer"),
            "watch pods",
            'ClusterRoleBinding "everywhere" of ClusterRole "reader" to '
            'ServiceAccount "deployer/ci"',
        ),
    ],
)
def test_an_allowed_request_names_its_binding(who: object, requested: str, reason: str) -> None:
    decision = RbacAuthorizer(index(*OBJECTS)).authorize(attributes_of(who, requested))  # type: ignore[arg-type]
    assert (decision.allowed, decision.reason) == (True, f"RBAC: allowed by {reason}")


@pytest.mark.parametrize(
    ("who", "requested"),
    [
        ("ann", "list pods"),
        ("ann", "list pods other/"),
        ("ann", "delete pods web/a"),
        ("ann", "get /metrics"),
        ("admins", "get pods web/a"),
        ("system:serviceaccount:other:app", "get secrets web/s"),
        # A ServiceAccount without a namespace matches no user in a ClusterRoleBinding.
        ("system:serviceaccount:web:app", "get nodes n1"),
    ],
)
def test_no_other_user_is_allowed(who: str, requested: str) -> None:
    decision = RbacAuthorizer(index(*OBJECTS)).authorize(attributes_of(who, requested))
    assert (decision.allowed, decision.reason) == (False, "")


def test_a_refusal_names_the_roles_that_are_missing() -> None:
    authorizer = RbacAuthorizer(
        index(
            binding("one", "ClusterRole/gone", "User/ann"),
            binding("two", "Role/gone", "User/ann", namespace="web"),
        )
    )
    assert authorizer.authorize(attributes_of("ann", "get nodes n")).reason == (
        'RBAC: clusterrole.rbac.authorization.k8s.io "gone" not found'
    )
    assert authorizer.authorize(attributes_of("ann", "get pods web/a")).reason == (
        'RBAC: [clusterrole.rbac.authorization.k8s.io "gone" not found, '
        'role.rbac.authorization.k8s.io "gone" not found]'
    )


def test_changes_count_at_once() -> None:
    held = index(role("reader", READ_PODS), binding("b", "ClusterRole/reader", "User/ann"))
    authorizer = RbacAuthorizer(held)

    def may(who: str) -> bool:
        return authorizer.authorize(attributes_of(who, "get pods web/a")).allowed

    assert (may("ann"), may("bob")) == (True, False)
    held.put(binding("b", "ClusterRole/reader", "User/bob"))
    assert (may("ann"), may("bob")) == (False, True)
    held.put(role("reader"))
    assert not may("bob")
    held.put(role("reader", READ_PODS))
    held.remove(binding("b", "ClusterRole/reader"))
    assert not may("bob")
    held.remove(role("reader"))
    held.remove(role("reader"))


def test_the_rules_of_a_user_are_those_of_all_their_bindings() -> None:
    held = index(*OBJECTS, binding("lost", "ClusterRole/gone", "Group/team"))
    rules, problems = held.rules_for(user("ann", "team"), "web")
    assert [rule.to_object() for rule in rules] == [READ_PODS, allow("get", "core", "secrets")]
    assert problems == ['clusterrole.rbac.authorization.k8s.io "gone" not found']


SUBJECTS = st.lists(
    st.sampled_from(["User/ann", "Group/team", "ServiceAccount/app", "Robot/ann"]), max_size=3
)
OBJECT = st.one_of(
    st.builds(
        lambda subjects, name, namespace: binding(
            name, "ClusterRole/r", *subjects, namespace=namespace
        ),
        SUBJECTS,
        st.sampled_from("ab"),
        st.sampled_from(["", "web"]),
    ),
    st.builds(lambda rules: role("r", *rules), st.lists(st.just(READ_PODS), max_size=1)),
)


@given(st.lists(st.tuples(st.booleans(), OBJECT), max_size=12))
def test_an_index_that_followed_every_event_is_as_good_as_new(
    events: list[tuple[bool, Object]],
) -> None:
    followed, left = RbacIndex(), dict[tuple[str, ...], Object]()
    for removed, obj in events:
        key = (obj["kind"], *sorted(obj["metadata"].values()))
        if removed:
            followed.remove(obj)
            left.pop(key, None)
        else:
            followed.put(obj)
            left[key] = obj
    new = index(*left.values())
    for who in (user("ann", "team"), user("system:serviceaccount:web:app"), user("x")):
        for namespace in ("", "web"):
            assert {found.name for found in followed.bindings(who, namespace)} == {
                found.name for found in new.bindings(who, namespace)
            }
            assert followed.rules_for(who, namespace) == new.rules_for(who, namespace)


@pytest.mark.parametrize("namespace", ["", "web"])
def test_access_ends_with_its_role_and_with_a_new_load(namespace: str) -> None:
    reader = role("reader", READ_PODS, namespace=namespace)
    bound = binding("ann", f"{reader['kind']}/reader", "User/ann", namespace=namespace)
    index = RbacIndex()

    def may() -> bool:
        return RbacAuthorizer(index).authorize(attributes_of("ann", "get pods web/a")).allowed

    for remaining in [reader], [bound]:
        index.load([reader, bound])
        assert may()
        index.load(remaining)
        assert not may()
    index.load([reader])
    index.put(bound)
    index.remove(reader)
    assert not may()


def test_the_last_binding_of_a_user_goes_without_those_of_the_groups() -> None:
    ann = binding("ann", "ClusterRole/reader", "User/ann", namespace="web")
    team = binding("team", "ClusterRole/reader", "Group/team", namespace="web")
    made = index(role("reader", READ_PODS), ann, team)
    made.remove(ann)
    authorizer = RbacAuthorizer(made)
    assert not authorizer.authorize(attributes_of(user("ann"), "list pods web/")).allowed
    assert authorizer.authorize(attributes_of(user("bob", "team"), "list pods web/")).allowed


@pytest.mark.parametrize(("home", "is_allowed"), [("ci", True), ("web", False)])
def test_a_role_binding_grants_to_the_account_of_the_namespace_that_it_names(home, is_allowed):
    guest = binding("guest", "ClusterRole/reader", "ServiceAccount/ci/app", namespace="web")
    authorizer = RbacAuthorizer(index(role("reader", READ_PODS), guest))
    request = attributes_of(user(f"system:serviceaccount:{home}:app"), "list pods web/")
    assert authorizer.authorize(request).allowed == is_allowed


@pytest.mark.parametrize("subject", ["User/ann", "Group/team"])
def test_bindings_may_change_while_another_thread_goes_through_them(subject: str) -> None:
    first, second, third = (binding(name, "ClusterRole/reader", subject) for name in "abc")
    roles = index(first, second)
    found = roles.bindings(user("ann", "team"), "")
    assert next(found).name == "a"
    roles.put(third)
    assert [each.name for each in found] == ["b"]
