"""Where a failed deploy reports that an image could not be pulled."""

from podling.deploy.rollouts import advice
from tests.podling.diagnosis.pods.pod_picture import crashing, ended, event, only, owner, pod

PULL = 'Image "shop:1" cannot be pulled, so python runs on this node: no route'


def on_a_stand_in(code):
    one = pod(web := owner(), crashing(ended(code)))
    return only(web, one, event(one, "ImageNotPulled", PULL), answers={"/log": "no such table"})


def test_a_failed_pull_is_reported_separately_if_a_program_run_in_place_of_the_image_crashes():
    found = on_a_stand_in(1)
    assert found.evidence == ("log: no such table", PULL)
    assert advice.without_log(found, "web").evidence == ()
    assert advice.failed_pulls([found], "web") == [PULL]
    assert advice.failed_pulls([found], "other") == []


def test_a_failed_image_pull_stays_in_the_diagnosis_if_it_caused_the_crash():
    found = on_a_stand_in(127)
    assert advice.without_log(found, "web").evidence[0] == PULL
    assert advice.failed_pulls([found], "web") == []
