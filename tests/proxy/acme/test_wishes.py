"""Which hosts get certificates."""

import pytest

from podling.kube.objects import acme
from podling.proxy.acme import wishes
from podling.proxy.acme.wishes import Wish
from podling.proxy.ingress import reading
from tests.proxy.ingress.objects import ingress

HOST = "shop.example.com"


def asking(name, *hosts, secret="tls", **options):
    tls = [{"hosts": list(hosts), "secretName": secret}]
    return ingress(name, tls=tls, annotations={acme.WANTED: "true"}, **options)


def of(*ingresses):
    return wishes.of([reading.read(each) for each in ingresses], {""})


def test_only_an_ingress_with_the_annotation_gets_a_certificate():
    other = ingress("other", tls=[{"hosts": ["other.example.com"], "secretName": "other"}])
    assert of(asking("web", HOST), other) == {"default/web": [Wish("default/tls", (HOST,))]}


@pytest.mark.parametrize("host", ["*.example.com", "shop.localhost", "shop", "192.0.2.1", ""])
def test_a_name_that_is_not_single_and_public_is_refused(host):
    (problem,) = of(asking("web", HOST, host))["default/web"]
    assert "no single, public name" in problem.cause


def test_a_host_of_another_namespace_is_refused_even_if_it_is_shared():
    owner = ingress("a", f"{HOST}/ web", annotations={reading.SHARE_ANNOTATION: "*"})
    (problem,) = of(owner, asking("web", HOST, namespace="other"))["other/web"]
    assert "belongs to the older Ingress default/a" in problem.cause


def test_two_ingresses_share_a_secret_only_for_the_hosts_of_the_older():
    found = of(asking("a", HOST, "b.example"), asking("b", HOST), asking("c", "c.example"))
    assert found["default/b"] == found["default/a"]
    assert "An older Ingress uses" in found["default/c"][0].cause


@pytest.mark.parametrize(
    ("made", "cause"),
    [
        (asking("web", HOST, ingressClassName="traefik"), "that it serves"),
        (asking("web", HOST, nginx={"canary": "true"}), "canaries"),
        (asking("web", HOST, secret=""), "names no Secret"),
        (asking("web", *(f"{each}.example" for each in range(21))), "more than 20"),
    ],
)
def test_what_cannot_be_served_is_refused(made, cause):
    (problem,) = of(made)["default/web"]
    assert cause in problem.cause
