"""A review answers the question that was asked, and no wider one."""

import pytest

from podling.controlplane.apiserver.authorization import access_reviews
from podling.controlplane.apiserver.authorization.authz import Attributes, Decision
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors

TEAM = User("", ("team",))


class Only:
    def __init__(self, attributes):
        self._attributes = attributes

    def authorize(self, attributes):
        return Decision(attributes == self._attributes)


@pytest.mark.parametrize("field", ["resourceAttributes", "nonResourceAttributes"])
def test_what_a_review_leaves_out_is_empty(field):
    authorizer = Only(Attributes(TEAM, "", "", is_resource=field == "resourceAttributes"))
    review = {"spec": {"groups": ["team"], field: {}}}
    assert access_reviews.subject_access(review, authorizer) == {"allowed": True}
    assert access_reviews.self_subject_access(review, TEAM, authorizer)["allowed"]
    assert not access_reviews.self_subject_access(review, User("ann"), authorizer)["allowed"]


@pytest.mark.parametrize(
    "spec", [{"user": "ann", "resourceAttributes": {}}, {"resourceAttributes": {"namespace": "a"}}]
)
def test_a_local_review_needs_its_namespace_and_a_subject(spec):
    with pytest.raises(errors.Invalid):
        access_reviews.local_subject_access({"spec": spec}, "a", Only(None))


@pytest.mark.parametrize(
    "review",
    [
        {},
        {"spec": {"resourceAttributes": {"labelSelector": {}}}},
        {"metadata": {"namespace": "a"}, "spec": {"resourceAttributes": {}}},
    ],
)
def test_a_malformed_review_of_oneself_is_refused(review):
    with pytest.raises(errors.Invalid):
        access_reviews.self_subject_access(review, TEAM, Only(None))


def test_the_metadata_that_clients_fill_in_by_themselves_is_accepted():
    metadata = {"name": "", "managedFields": [{}], "creationTimestamp": "2026-01-01T00:00:00Z"}
    review = {"metadata": metadata, "spec": {"resourceAttributes": {}}}
    assert access_reviews.self_subject_access(review, TEAM, Only(None)) == {"allowed": False}
