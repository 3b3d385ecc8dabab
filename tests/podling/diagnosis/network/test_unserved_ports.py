"""Services of which a node serves only some ports."""

from podling.kube.objects.observations import Observations
from tests.podling.diagnosis.network.shop import found, service


def test_the_nodes_reason_and_remedy_are_shown_for_as_long_as_it_gives_them():
    unserved = {"shop/media": "cannot listen on 3 ports. Raise it: a command", "shop/gone": "why"}
    answers = {"/observations": Observations({}, {}, unserved=unserved).to_json()}
    (one,) = found(service("media"), answers=answers)
    assert one.summary == "shop/media has ports that are not served on node-1."
    assert (one.evidence, one.remedy) == (("cannot listen on 3 ports",), "Raise it: a command")
    assert not found(service("media"))
