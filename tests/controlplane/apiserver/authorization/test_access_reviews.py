from typing import Any

import pytest

from podling.controlplane.apiserver.authorization import access_reviews
from podling.controlplane.apiserver.authorization.authz import Attributes, Decision
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow, allow_paths
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import user
from tests.controlplane.apiserver.authorization.rbac_objects import READ_PODS, binding, role

INDEX = RbacIndex()
INDEX.load(
    [
        role("reader", READ_PODS, allow_paths("get", "/metrics")),
        binding("ann", "ClusterRole/reader", "User/ann", namespace="web"),
        binding("team", "ClusterRole/reader", "Group/team"),
        binding("lost", "ClusterRole/gone", "User/lost"),
    ]
)
AUTHORIZER = RbacAuthorizer(INDEX)
PODS = {"verb": "list", "resource": "pods", "namespace": "web"}


class Recording:
    """Allows everything, and keeps what it was asked."""

    def authorize(self, attributes: Attributes) -> Decision:
        self.requested = attributes
        return Decision(True)


def review(**spec: Any) -> Object:
    return {"spec": spec}


@pytest.mark.parametrize(
    ("spec", "status"),
    [
        (
            {"user": "ann", "resourceAttributes": PODS},
            {
                "allowed": True,
                "reason": 'RBAC: allowed by RoleBinding "ann/web" of ClusterRole "reader" to User '
                '"ann"',
            },
        ),
        ({"user": "bob", "resourceAttributes": PODS}, {"allowed": False}),
        (
            {"groups": ["team"], "nonResourceAttributes": {"verb": "get", "path": "/metrics"}},
            {
                "allowed": True,
                "reason": 'RBAC: allowed by ClusterRoleBinding "team" of ClusterRole "reader" to '
                'Group "team"',
            },
        ),
        (
            {"user": "lost", "resourceAttributes": PODS},
            {
                "allowed": False,
                "reason": 'RBAC: clusterrole.rbac.authorization.k8s.io "gone" not found',
            },
        ),
    ],
)
def test_others_are_reviewed_by_what_the_request_says(spec: Object, status: Object) -> None:
    assert access_reviews.subject_access(review(**spec), AUTHORIZER) == status


def test_everything_the_review_says_reaches_the_authorizer() -> None:
    authorizer = Recording()
    requested = {
        "verb": "watch", "group": "apps", "version": "v1", "resource": "deployments",
        "subresource": "scale", "namespace": "web", "name": "d",
        "fieldSelector": {"requirements": [{"key": "a", "operator": "In", "values": ["b"]}]},
    }  # fmt: skip
    spec = {"user": "u", "uid": "1", "groups": ["g"], "extra": {"k": ["v", "w"]}}
    access_reviews.subject_access(review(**spec, resourceAttributes=requested), authorizer)
    got = authorizer.requested
    assert got.user == User("u", ("g",), "1", {"k": ("v", "w")})
    assert (got.verb, got.group, got.full_resource) == ("watch", "apps", "deployments/scale")
    assert (got.namespace, got.name, str(got.field_selector)) == ("web", "d", "a=b")


IGNORED = "ignored due to parse error"


@pytest.mark.parametrize(
    ("field", "selector", "understood", "error"),
    [
        ("fieldSelector", {"rawSelector": "a=b,c!=d"}, "a=b,c!=d", ""),
        ("fieldSelector", {"rawSelector": "a=\\"}, "", f"fieldSelector {IGNORED}"),
        (
            "fieldSelector",
            {
                "requirements": [
                    {"key": "a", "operator": "NotIn", "values": ["b"]},
                    {"key": "a", "operator": "In", "values": ["b", "c"]},
                ]
            },
            "a!=b",
            f"fieldSelector partially {IGNORED}",
        ),
        (
            "fieldSelector",
            {"requirements": [{"key": "a", "operator": "Newer", "values": ["b"]}]},
            "",
            f"fieldSelector {IGNORED}",
        ),
        ("labelSelector", {"rawSelector": "a in (b)"}, "", ""),
        ("labelSelector", {"rawSelector": "a in b"}, "", f"labelSelector {IGNORED}"),
        (
            "labelSelector",
            {"requirements": [{"key": "a", "operator": "Newer"}]},
            "",
            f"labelSelector {IGNORED}",
        ),
    ],
)
def test_selectors_that_are_not_understood_are_left_out(
    field: str, selector: Object, understood: str, error: str
) -> None:
    authorizer = Recording()
    requested = review(resourceAttributes={**PODS, field: selector})
    status = access_reviews.self_subject_access(requested, user("ann"), authorizer)
    assert str(authorizer.requested.field_selector) == understood
    expected = f"spec.resourceAttributes.{error}" if error else None
    assert status.get("evaluationError") == expected


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        (
            {"user": "u"},
            'SubjectAccessReview.authorization.k8s.io "" is invalid: spec: Invalid value: null: '
            "exactly one of nonResourceAttributes or resourceAttributes must be specified",
        ),
        (
            {"user": "u", "resourceAttributes": PODS, "nonResourceAttributes": {"path": "/"}},
            'spec: Invalid value: {"path":"/"}: exactly one of',
        ),
        (
            {"resourceAttributes": PODS},
            'spec.user: Invalid value: "": at least one of user or group must be specified',
        ),
        (
            {"user": "u", "resourceAttributes": {"fieldSelector": {}}},
            "spec.resourceAttributes.fieldSelector.requirements: Required value: when "
            "spec.resourceAttributes.fieldSelector is specified, requirements or rawSelector is "
            "required",
        ),
        (
            {
                "user": "u",
                "resourceAttributes": {"labelSelector": {"rawSelector": "a", "requirements": [{}]}},
            },
            'rawSelector: Invalid value: "a": may not specified at the same time as requirements',
        ),
    ],
)
def test_a_review_says_what_it_asks_and_of_whom(spec: Object, message: str) -> None:
    with pytest.raises(errors.Invalid) as caught:
        access_reviews.subject_access(review(**spec), AUTHORIZER)
    assert message in caught.value.message


def test_a_review_without_a_spec_is_refused():
    with pytest.raises(errors.Invalid, match=r"^SubjectAccessReview\."):
        access_reviews.subject_access({}, AUTHORIZER)
    with pytest.raises(errors.Invalid, match=r"^LocalSubjectAccessReview\."):
        access_reviews.local_subject_access({}, "web", AUTHORIZER)
    with pytest.raises(errors.Invalid, match=r"^SelfSubjectAccessReview\."):
        access_reviews.self_subject_access({}, user("ann"), AUTHORIZER)
    with pytest.raises(errors.BadRequest):
        access_reviews.self_subject_rules({}, user("ann"), INDEX)


def test_a_review_has_no_name() -> None:
    requested = {"metadata": {"name": "x"}, **review(resourceAttributes=PODS)}
    with pytest.raises(errors.Invalid, match=r"metadata: .*must be empty"):
        access_reviews.self_subject_access(requested, user("ann"), AUTHORIZER)


def test_a_local_review_is_about_its_namespace() -> None:
    requested = {"metadata": {"namespace": "web"}, **review(user="ann", resourceAttributes=PODS)}
    assert access_reviews.local_subject_access(requested, "web", AUTHORIZER)["allowed"]
    with pytest.raises(errors.BadRequest, match="must match namespace: other"):
        access_reviews.local_subject_access(requested, "other", AUTHORIZER)
    mismatch = ' spec.resourceAttributes.namespace: Invalid value: "{}": must match metadata'
    for attributes, text in (
        ({"resourceAttributes": {**PODS, "namespace": "other"}}, mismatch.format("other")),
        ({"resourceAttributes": {}}, mismatch.format("")),
        ({"nonResourceAttributes": {}}, " spec.nonResourceAttributes: .* disallowed on this kind"),
    ):
        with pytest.raises(errors.Invalid, match=text):
            access_reviews.local_subject_access(review(user="a", **attributes), "web", AUTHORIZER)


def test_the_list_of_what_i_may_do() -> None:
    requested = review(namespace="web")
    assert access_reviews.self_subject_rules(requested, user("ann"), INDEX) == {
        "resourceRules": [allow("get list watch", "core", "pods")],
        "nonResourceRules": [allow_paths("get", "/metrics")],
        "incomplete": False,
    }
    lost = access_reviews.self_subject_rules(requested, user("lost"), INDEX)
    assert lost["evaluationError"] == 'clusterrole.rbac.authorization.k8s.io "gone" not found'
    node = access_reviews.self_subject_rules(
        requested, user("system:node:n", "system:nodes"), INDEX
    )
    assert node["incomplete"]
    assert node["evaluationError"] == "node authorizer does not support user rule resolution"
    with pytest.raises(errors.BadRequest, match="no namespace on request"):
        access_reviews.self_subject_rules(review(), user("ann"), INDEX)


def test_who_i_am() -> None:
    me = User("ann", ("team",), "1", {"example.com/k": ("v",)})
    assert access_reviews.self_subject(me) == {
        "userInfo": {
            "username": "ann", "uid": "1", "groups": ["team"], "extra": {"example.com/k": ["v"]},
        }
    }  # fmt: skip
    assert access_reviews.self_subject(User("bob")) == {"userInfo": {"username": "bob"}}
