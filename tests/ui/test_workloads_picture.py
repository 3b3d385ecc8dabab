"""How the tree becomes rows."""

from dataclasses import replace

import pytest

from podling.diagnosis.owner_summary import Progress, State
from podling.diagnosis.pod_summary import RUNNING, Summary
from podling.tools.ui.views.workloads.picture import CHILDREN, PAGE, ROWS_MAX, Selection, picture
from podling.tools.ui.views.workloads.tree import Item, Owner, Tree

CRASHING = Summary("bad", "Crashing", "It exits.")
APIS = {"Deployment": "apps/v1", "ReplicaSet": "apps/v1", "Shop": "example.com/v1"}


def item(kind, name, owner="", summary=RUNNING, namespace="default"):
    """`owner` is written as `KIND/NAME`. Names serve as UIDs."""
    owner_kind, _, owner_name = owner.partition("/")
    named = Owner(owner_name, APIS.get(owner_kind, "v1"), owner_kind, owner_name) if owner else None
    identity = (name, APIS.get(kind, "v1"), kind, namespace, name)
    return Item(*identity, State(summary), named, words=name, is_pod=kind == "Pod")


def tree_of(*items):
    tree = Tree()
    for each in items:
        tree.put(each)
    return tree


def outline(tree, **parameters):
    rows = picture(tree, Selection.parse(parameters))["rows"]
    return [" " * (row["level"] - 1) + row.get("name", f"+{row.get('more')}") for row in rows]


def shop():
    return tree_of(
        item("Shop", "shop"),
        item("Shop", "owns-nothing"),
        item("Deployment", "web", "Shop/shop", Summary("busy", "Scaling")),
        item("Pod", "web-a", "Deployment/web"),
        item("Pod", "web-b", "Deployment/web", CRASHING),
        item("Pod", "alone", namespace="other"),
    )


def test_owners_lead_to_their_pods_and_trouble_comes_first():
    assert outline(shop()) == ["shop", " web", "  web-b", "  web-a", "alone"]


def test_filters_keep_the_owners_of_what_they_find():
    assert outline(shop(), namespace="other") == ["alone"]
    assert outline(shop(), search="WEB-A") == ["shop", " web", "  web-a"]
    assert outline(shop(), problems="1") == ["shop", " web", "  web-b"]


def test_a_collapsed_owner_says_what_is_wrong_below_it():
    row = picture(shop(), Selection(shown={"shop": 0}))["rows"][0]
    assert (row["shown"], row["about"], row["sentence"]) == (0, "web-b", "It exits.")


@pytest.mark.parametrize(
    ("ready", "state"), [(2, ("warning", "Degraded")), (0, ("bad", "None ready"))]
)
def test_an_owner_without_a_ready_pod_looks_worse_than_one_with_some(ready, state):
    scaling = State(Summary("busy", "Scaling"), Progress(ready, 3, ""))
    web = replace(item("Deployment", "web"), state=scaling)
    tree = tree_of(web, item("Pod", "web-a", "Deployment/web", CRASHING))
    row = picture(tree, Selection())["rows"][0]
    assert (row["tone"], row["label"]) == state


def test_an_old_replica_set_without_pods_is_shown_only_to_a_search():
    zero = Summary("idle", "Scaled to zero")
    tree = tree_of(
        item("Deployment", "web"),
        item("ReplicaSet", "web-1", "Deployment/web", zero),
        item("ReplicaSet", "web-2", "Deployment/web", zero),
        item("Pod", "leaving", "ReplicaSet/web-2"),
        item("ReplicaSet", "without-owner", summary=zero),
    )
    assert outline(tree) == ["web", " web-2", "  leaving", "without-owner"]
    assert outline(tree, search="web-1") == ["web", " web-1"]


def test_no_pod_is_lost_to_an_unknown_owner_or_to_a_circle():
    tree = tree_of(
        item("Pod", "a", "Secret/s"),
        item("Pod", "b", "Secret/s"),
        item("Pod", "x", "Pod/y"),
        item("Pod", "y", "Pod/x"),
    )
    assert outline(tree) == ["s", " a", " b", "x", " y"]
    assert sorted(pod.name for pod in tree.pods("x")) == ["x", "y"]


def test_the_rows_of_a_large_cluster_are_bounded():
    owned = tree_of(*(item("Pod", f"p{n}", "Deployment/web") for n in range(1000)))
    assert outline(owned)[-1] == f" +{1000 - CHILDREN}"
    assert len(outline(owned, shown="web:1000")) == ROWS_MAX + 1
    bare = tree_of(*(item("Pod", f"p{n:03}") for n in range(PAGE + 1)))
    assert len(outline(bare)) == PAGE
    assert outline(bare, page="9") == [f"p{PAGE:03}"]


@pytest.mark.ci
def test_nothing_is_kept_of_what_was_removed():
    tree = shop()
    for uid in list(tree.items):
        tree.remove(uid)
    assert (tree.items, tree.children, tree.owner_kinds) == ({}, {}, {})


def test_a_search_finds_the_states_and_the_namespaces_that_the_page_shows():
    tree = shop()
    waiting = State(Summary("busy", "Scaling"), Progress(0, 2, ""))
    tree.put(replace(tree.items["web"], state=waiting))
    assert outline(tree, search="none ready") == ["shop", " web", "  web-b", "  web-a"]
    assert outline(tree, search="failing web-") == ["shop", " web", "  web-b"]
    assert outline(tree, search="other") == ["alone"]
