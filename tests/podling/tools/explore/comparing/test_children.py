"""Which children belong to one object, and when a second object has taken them."""

import pytest

from podling.tools.explore.comparing import children
from podling.tools.explore.observing import fields
from podling.tools.explore.observing.fields import Key
from tests.podling.tools.explore.observations import site

SHOP = Key.of(site())
CHILD = Key("Deployment", "apps", "default", "web")


def binding(*namespaces):
    return fields.of(site(subjects=[{"name": "web", "namespace": each} for each in namespaces]))


def owned(*uids):
    return fields.of(site(metadata={"ownerReferences": [{"name": e, "uid": e} for e in uids]}))


@pytest.mark.parametrize(
    ("before", "after", "is_taken"),
    [
        (binding("default"), binding("other"), True),
        (binding("default"), binding("default", "other"), False),
        (binding("default"), None, True),
        (owned("a"), owned("b"), True),
        (owned("a"), owned("a", "b"), False),
        ({("data", "sites"): "1"}, {("data", "sites"): "2"}, False),
    ],
)
def test_a_second_object_may_share_a_child_but_not_take_it(before, after, is_taken):
    other = SHOP._replace(namespace="other")
    assert (
        bool(children.takeover_differences({CHILD: before}, {CHILD: after}, SHOP, other))
        == is_taken
    )


def test_a_child_is_made_for_the_object_that_it_names():
    assert children.is_made_for(SHOP, CHILD._replace(name="a.shop-web"), {})
    assert children.is_made_for(SHOP, CHILD, owned("shop"))
    assert not children.is_made_for(SHOP, CHILD._replace(name="workshop"), owned("shops"))


def test_replicas_are_edited_only_if_the_object_asks_for_them():
    values = {("spec", "replicas"): 1}
    assert list(children.editable_paths(CHILD, values, {("spec", "size"): 1})) == list(values)
    assert not list(children.editable_paths(CHILD, values, {("spec", "debug"): True}))


def test_a_copy_asks_for_other_children_than_its_original():
    spec = {"secrets": [{"name": "key"}], "prefix": "web", "image": "we"}
    changed = {"secrets": [{"name": "key-2"}], "prefix": "web-2", "image": "we"}
    assert children.with_other_names(spec, {"key", "web-0"}) == changed


def test_the_census_misses_ready_pods_whatever_their_names():
    usual = children.count_by_kind({CHILD: {("status", "readyReplicas"): 2}})
    assert usual - children.count_by_kind({CHILD._replace(name="b"): {}}) == {
        "Ready pod of a Deployment": 2
    }


def account(namespace, name="default"):
    return {"kind": "ServiceAccount", "name": name, "namespace": namespace}


def group(namespace):
    return {"kind": "Group", "name": f"system:serviceaccounts:{namespace}"}


@pytest.mark.parametrize("subject", [account, group, lambda each: account(each, f"{each}-web")])
@pytest.mark.parametrize(
    ("namespaces", "count"), [("other", 1), ("default other", 0), ("other default", 0)]
)
def test_a_binding_may_gain_subjects_but_not_lose_one(subject, namespaces, count):
    key = Key("ClusterRoleBinding", "rbac.authorization.k8s.io", "", "shop")
    before, after = (
        {key: fields.of(site(subjects=[account("default", "monitor"), *map(subject, each)]))}
        for each in (["default"], namespaces.split())
    )
    assert (
        len(children.takeover_differences(before, after, SHOP, SHOP._replace(namespace="other")))
        == count
    )
