"""Ingresses that send plain HTTP to pods which expect HTTPS."""

import pytest

from podling.diagnosis.network.https_backends import PROTOCOL
from podling.kube.objects.failing_requests import EXPECTS_HTTPS, expects_https
from tests.podling.diagnosis.network.shop import app, found, ingress, service
from tests.podling.diagnosis.pods.pod_picture import event


def behind(site, *, port=8443, at=1):
    web, pod = app("web")
    said = event(pod, EXPECTS_HTTPS, expects_https(port, "the Ingress site"), at=at)
    return found(web, pod, said, service("web", 8443), service("other"), app("other"), site)


@pytest.mark.parametrize(("now", "wanted"), [({}, "HTTPS"), ({PROTOCOL: "GRPC"}, "GRPCS")])
def test_the_remedy_is_the_annotation(now, wanted):
    (one,) = behind(ingress("web", annotations=now))
    assert (one.cause, one.is_outage) == ("ingress-protocol", True)
    assert [each.name for each in one.affects] == ["web"]
    assert one.remedy.endswith(f"annotate ingress/site --overwrite {PROTOCOL}={wanted}")
    assert not behind(ingress("web", annotations={PROTOCOL: wanted}))


def test_an_old_event_or_one_about_another_port_says_nothing():
    assert not behind(ingress("web"), at=700)
    assert not behind(ingress("web"), port=9443)


def test_an_ingress_that_has_plain_backends_too_must_be_divided():
    plain = {"service": {"name": "other", "port": {"number": 80}}}
    (one,) = behind(ingress("web", defaultBackend=plain))
    assert one.remedy.startswith("Move those paths") and not one.is_outage
