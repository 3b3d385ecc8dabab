"""Each lookup finds what a search through all objects would."""

import itertools

import orjson
import pytest

from podling.controlplane.controllers import indexes
from podling.kube import kinds
from podling.kube.control.informer import Informer
from podling.kube.control.reflector import Source
from podling.kube.objects import label_selectors, meta
from tests.controlplane.controllers.objects import metadata, pod, replica_set
from tests.twin import objects as a

OWNER = replica_set("r")
OTHER = replica_set("s")
LABELS = [{}, a.WEB, {"app": "db"}, a.WEB | {"tier": "front"}]
PODS = [
    pod(f"p{number:02}", namespace=namespace, labels=labels, owner=owner)
    for number, (namespace, labels, owner) in enumerate(
        itertools.product(("default", "other"), LABELS, (None, OWNER, OTHER))
    )
]
HERE = [each for each in PODS if meta.namespace(each) == "default"]


def cache(objects):
    informer = Informer(Source(kinds.POD))
    informer.add_index(indexes.LABEL_INDEX, indexes.by_label)
    informer.add_index(indexes.CONTROLLER_INDEX, indexes.by_controller)
    informer.add_index(indexes.SELECTOR_INDEX, indexes.by_selector)
    for each in objects:
        informer.put(each, orjson.dumps(each))
    return informer


def names(objects):
    return sorted(map(meta.name, objects))


@pytest.mark.parametrize(
    "text",
    ["", "app=web", "app!=web", "app", "!app", "app in (db,web)", "app notin (db)", "app=web,tier"],
)
def test_a_selector_finds_its_objects_in_one_namespace(text):
    selector = label_selectors.parse(text)
    informer = cache(PODS)
    matching = [each for each in HERE if selector.matches(meta.labels(each))]
    assert names(indexes.selected(informer, "default", selector)) == names(matching)
    orphans = [each for each in matching if not meta.controller_of(each)]
    assert names(indexes.candidates(informer, OWNER, selector)) == names(HERE[1::3] + orphans)


def test_children_and_siblings_share_their_controller_and_their_namespace():
    informer = cache(PODS)
    own = HERE[1::3]
    assert names(indexes.controlled_by(informer, OWNER)) == names(own)
    assert indexes.count_controlled_by(informer, OWNER) == len(own)
    assert names(indexes.siblings(informer, own[0])) == names(own)
    assert indexes.siblings(informer, HERE[0]) == HERE[:1]


def test_only_selectors_that_require_a_label_of_the_pod_or_none_are_tried():
    selectors = {
        "map": a.WEB,
        "labels": a.SELECTOR,
        "expression": a.term("app", "db"),
        "none": None,
        "other-map": {"app": "db"},
        "other-labels": {"matchLabels": {"app": "db"}},
    }
    owners = [{"metadata": metadata(n), "spec": {"selector": s}} for n, s in selectors.items()]
    informer = cache([*owners, {"metadata": metadata("bare")}])
    assert names(indexes.may_select(informer, pod())) == [
        "bare",
        "expression",
        "labels",
        "map",
        "none",
    ]
    assert indexes.may_select(informer, pod(namespace="other")) == []
    assert indexes.may_select(Informer(Source(kinds.SERVICE)), pod()) == []
