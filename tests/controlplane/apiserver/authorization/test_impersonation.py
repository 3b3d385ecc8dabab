import contextlib

import pytest

from podling.controlplane.apiserver.authorization import impersonation
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role

AUTHN = "authentication.k8s.io"
KNOWN, UNKNOWN = "system:authenticated", "system:unauthenticated"
AGENT = User(
    "system:serviceaccount:kube-system:agent",
    ("system:serviceaccounts", KNOWN),
    extra={"authentication.kubernetes.io/node-name": ("n1",)},
)


def grant(who: str, *rules: Object) -> list[Object]:
    return [role(who, *rules), binding(who, f"ClusterRole/{who}", f"User/{who}")]


INDEX = RbacIndex()
INDEX.load(
    [
        *grant("all", allow("impersonate", f"core {AUTHN}", "*")),
        *grant("names", allow("impersonate", "core", "users", "bob system:anonymous")),
        *grant("accounts", allow("impersonate", "core", "serviceaccounts")),
        *grant(
            "reader",
            allow("impersonate:user-info", AUTHN, "users groups"),
            allow("impersonate:serviceaccount", AUTHN, "serviceaccounts"),
            allow("impersonate:arbitrary-node", AUTHN, "nodes", "n1"),
            allow(
                "impersonate-on:user-info:list impersonate-on:serviceaccount:list "
                "impersonate-on:arbitrary-node:list",
                "core",
                "pods",
            ),
        ),
        role(
            "agent",
            allow("impersonate:associated-node", AUTHN, "nodes"),
            allow("impersonate-on:associated-node:list", "core", "pods"),
        ),
        binding("agent", "ClusterRole/agent", "ServiceAccount/kube-system/agent"),
    ]
)
AUTHORIZER = RbacAuthorizer(INDEX)


def act(who: User, wanted: User, request: str = "list pods web/") -> User:
    return impersonation.impersonate(wanted, attributes_of(who, request), AUTHORIZER)


def test_headers_say_whom_to_act_as() -> None:
    headers = [
        ("Accept", "*/*"),
        ("Impersonate-User", "bob"),
        ("Impersonate-Group", "a"),
        ("impersonate-group", "b"),
        ("Impersonate-Uid", "1"),
        ("Impersonate-Extra-Example.com%2Fscopes", "view"),
        ("Impersonate-Extra-example.com%2fscopes", "edit"),
    ]
    assert impersonation.wanted_user(headers) == User(
        "bob", ("a", "b"), "1", {"example.com/scopes": ("view", "edit")}
    )
    assert impersonation.wanted_user([("Accept", "*/*"), ("Impersonate-User", "")]) is None


@pytest.mark.parametrize("header", ["Impersonate-Group", "Impersonate-Uid", "Impersonate-Extra-a"])
def test_no_user_has_groups_without_a_name(header: str) -> None:
    with pytest.raises(errors.BadRequest, match="without impersonating a user name"):
        impersonation.wanted_user([(header, "x")])


@pytest.mark.parametrize(
    ("who", "wanted", "groups"),
    [
        ("all", User("bob"), (KNOWN,)),
        ("all", User("bob", ("system:masters",)), ("system:masters", KNOWN)),
        ("all", User("bob", ("a", KNOWN)), ("a", KNOWN)),
        ("all", User("bob", (UNKNOWN,)), (UNKNOWN,)),
        ("all", User("bob", (), "1", {"scopes": ("view",)}), (KNOWN,)),
        ("names", User("system:anonymous"), (UNKNOWN,)),
        (
            "accounts",
            User("system:serviceaccount:web:app"),
            ("system:serviceaccounts", "system:serviceaccounts:web", KNOWN),
        ),
        ("all", User("system:serviceaccount:web:app", ("a",)), ("a", KNOWN)),
        # In the old way a node is a user like any other.
        ("all", User("system:node:n1"), (KNOWN,)),
        ("reader", User("bob", ("a", "b", "c", "d")), ("a", "b", "c", "d", KNOWN)),
        ("reader", User("system:node:n1"), ("system:nodes", KNOWN)),
        (
            "reader",
            User("system:serviceaccount:web:app"),
            ("system:serviceaccounts", "system:serviceaccounts:web", KNOWN),
        ),
    ],
)
def test_who_may_acts_as_the_other(who: str, wanted: User, groups: tuple[str, ...]) -> None:
    got = act(user(who), wanted)
    assert (got.name, got.groups, got.uid, got.extra) == (
        wanted.name, groups, wanted.uid, wanted.extra,
    )  # fmt: skip


def test_an_agent_acts_as_the_node_that_it_runs_on() -> None:
    assert act(AGENT, User("system:node:n1")).node_name == "n1"
    for wanted, request in (("n2", "list pods web/"), ("n1", "delete pods web/a")):
        with pytest.raises(errors.Forbidden):
            act(AGENT, User(f"system:node:{wanted}"), request)


@pytest.mark.parametrize(
    ("who", "wanted", "request_text", "message"),
    [
        (
            "ann",
            User("bob"),
            "list pods web/",
            'pods is forbidden: User "ann" cannot impersonate-on:user-info:list resource "pods" '
            'in API group "" in the namespace "web"',
        ),
        (
            "reader",
            User("bob", uid="1"),
            "list pods web/",
            'uids.authentication.k8s.io "1" is forbidden: User "reader" cannot '
            'impersonate:user-info resource "uids" in API group "authentication.k8s.io" at the '
            "cluster scope",
        ),
        (
            "reader",
            User("bob", ("system:masters",)),
            "list pods web/",
            'groups.authentication.k8s.io "system:masters" is forbidden: User "reader" cannot '
            'impersonate:user-info resource "groups" in API group "authentication.k8s.io" at the '
            "cluster scope: impersonating the system:masters group is not allowed",
        ),
        (
            "reader",
            User("bob", ("",)),
            "list pods web/",
            "cluster scope: impersonating the empty string group is not allowed",
        ),
        (
            "reader",
            User("bob", extra={"scopes": ("view",)}),
            "list pods web/",
            "impersonating an invalid key in extra is not allowed",
        ),
        (
            "reader",
            User("bob", extra={"example.com/scopes": ("view",)}),
            "list pods web/",
            'cannot impersonate:user-info resource "userextras/example.com/scopes"',
        ),
        ("reader", User("bob"), "delete pods web/a", "impersonate-on:user-info:delete"),
        ("names", User("carol"), "list pods web/", "cannot impersonate-on:user-info:list"),
        ("names", User("bob", ("a",)), "list pods web/", "cannot impersonate-on:user-info:list"),
        (
            "accounts",
            # Only one way fits an account with groups of the caller's choice.
            User("system:serviceaccount:web:app", ("a",)),
            "list pods web/",
            'groups "a" is forbidden: User "accounts" cannot impersonate resource "groups" in API '
            'group "" at the cluster scope',
        ),
    ],
)
def test_other_users_cannot_impersonate(
    who: str, wanted: User, request_text: str, message: str
) -> None:
    with pytest.raises(errors.Forbidden) as caught:
        act(user(who), wanted, request_text)
    assert message in caught.value.message


def allowed_to(*rules: Object) -> RbacAuthorizer:
    """Let ann list pods as anyone whom the rules let her be."""
    modes = "user-info", "serviceaccount", "arbitrary-node", "associated-node"
    listing = allow(" ".join(f"impersonate-on:{mode}:list" for mode in modes), "core", "pods")
    index = RbacIndex()
    index.load(grant("ann", listing, *rules))
    return RbacAuthorizer(index)


BOB = allow("impersonate:user-info", AUTHN, "users", "bob")
NODE_1 = allow("impersonate:arbitrary-node", AUTHN, "nodes", "n1")
APP = allow("impersonate:serviceaccount", AUTHN, "serviceaccounts", "app")
SCOPES = {"example.com/scopes": ("a", "b", "c", "d")}


@pytest.mark.parametrize(
    ("rules", "wanted", "is_allowed"),
    [
        ([APP], User("system:serviceaccount:web:app"), True),
        ([APP], User("system:serviceaccount:web:other"), False),
        ([APP, allow("*", AUTHN, "uids")], User("system:serviceaccount:web:app", uid="1"), False),
        ([NODE_1], User("system:node:n1"), True),
        ([NODE_1], User("system:node:n2"), False),
        ([BOB], User("bob"), True),
        ([BOB], User("carol"), False),
        ([BOB], User("bob", tuple("abcd")), False),
        ([BOB, allow("*", AUTHN, "groups", "a b c")], User("bob", tuple("abcd")), False),
        ([BOB, allow("*", AUTHN, "groups", "*")], User("bob", tuple("abcd")), True),
        ([BOB, allow("*", AUTHN, "groups", "*")], User("bob", tuple("abc")), False),
        ([BOB], User("bob", extra=SCOPES), False),
        ([BOB, allow("*", AUTHN, "userextras/*", "*")], User("bob", extra=SCOPES), True),
        (
            [BOB, allow("*", AUTHN, "userextras/*", "*")],
            User("bob", extra={"a.io/b": ("c",)}),
            False,
        ),
        ([allow("impersonate:user-info", AUTHN, "*")], User("bob", extra={"a.io/b": ("",)}), False),
        ([allow("impersonate", "core", "users uids")], User("bob", uid="1"), False),
        (
            [allow("impersonate:arbitrary-node", AUTHN, "*")],
            User("system:node:n1", extra=SCOPES),
            False,
        ),
        ([allow("impersonate:arbitrary-node", AUTHN, "*")], User("system:node:No Name"), False),
    ],
)
def test_each_part_of_the_other_user_needs_a_permission(
    rules: list[Object], wanted: User, is_allowed: bool
) -> None:
    request = attributes_of("ann", "list pods web/")
    with contextlib.nullcontext() if is_allowed else pytest.raises(errors.Forbidden):
        impersonation.impersonate(wanted, request, allowed_to(*rules))


def test_only_a_service_account_has_an_associated_node() -> None:
    request = attributes_of(User("ann", extra=AGENT.extra), "list pods web/")
    authorizer = allowed_to(allow("impersonate:associated-node", AUTHN, "nodes"))
    with pytest.raises(errors.Forbidden):
        impersonation.impersonate(User("system:node:n1"), request, authorizer)


def test_a_rule_for_an_associated_node_cannot_name_that_node() -> None:
    request = attributes_of(User("system:serviceaccount:a:b", extra=AGENT.extra), "list pods web/")
    index = RbacIndex()
    listing = allow("impersonate-on:associated-node:list", "core", "pods")
    named = allow("impersonate:associated-node", AUTHN, "nodes", "n1")
    index.load(grant(request.user.name, listing, named))
    with pytest.raises(errors.Forbidden):
        impersonation.impersonate(User("system:node:n1"), request, RbacAuthorizer(index))


def test_the_first_of_repeated_names_and_uids_counts() -> None:
    headers = [(f"Impersonate-{part}", value) for value in "ab" for part in ("User", "Uid")]
    assert impersonation.wanted_user(headers) == User("a", uid="a")
