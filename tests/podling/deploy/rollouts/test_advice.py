"""What a failed deploy shows of a finding."""

from podling.deploy.rollouts import advice
from tests.podling.diagnosis.pods.pod_picture import crashing, ended, event, only, owner, pod

PULL = 'Image "shop:1" cannot be pulled, so python runs on this node: no route'


def on_a_stand_in(code):
    one = pod(web := owner(), crashing(ended(code)))
    return only(web, one, event(one, "ImageNotPulled", PULL), answers={"/log": "no such table"})


def test_a_failed_pull_comes_after_the_error_of_the_program_on_its_stand_in():
    found = on_a_stand_in(1)
    assert found.evidence == ("log: no such table", PULL)
    assert advice.without_log(found, "web").evidence == ()
    assert advice.failed_pulls([found], "web") == [PULL]
    assert advice.failed_pulls([found], "other") == []


def test_a_failed_pull_that_is_the_cause_stays_in_its_finding():
    found = on_a_stand_in(127)
    assert advice.without_log(found, "web").evidence[0] == PULL
    assert advice.failed_pulls([found], "web") == []
