"""The annotations of the mesh, and the ports that they apply to."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.kube.objects import meta
from podling.proxy.http_core.table import Fault, Retry, ServicePort
from podling.proxy.mesh import plans, settings
from podling.proxy.mesh.ports import http_ports
from podling.proxy.mesh.settings import Settings
from tests.proxy.mesh.world import annotations
from tests.proxy.objects import service

VALID = {
    "enabled": "true",
    "http-ports": "web, 81",
    "timeout": "1m30s",
    "attempt-timeout": "1.5s",
    "retries": "3",
    "retry-on": "429, 503",
    "retry-backoff": "25ms",
    "retry-budget-percent": "50",
    "eject-after": "5",
    "eject-for": "10s",
    "fault-delay": "2s",
    "fault-delay-percent": "12.5%",
    "fault-status": "500",
    "fault-status-percent": "1",
    "allowed-callers": "shop",
    "mutual-tls": "false",
    "trace-collector": "tracing/jaeger",
    "trace-percent": "10",
}


def test_every_annotation_is_read():
    found, problems = settings.read(VALID, "default")
    assert not problems
    assert (found.timeouts.request, found.timeouts.attempt, found.timeouts.idle) == (90, 1.5, 0)
    assert found.retry == Retry(3, frozenset({429, 503}), 0.025, 0.5)
    assert found.ejection == (5, 10, 60)
    assert found.fault == Fault(2, 0.125, 500, 0.01)
    assert found.tracing == (ServicePort("tracing/jaeger", 4318), 0.1)
    assert (found.http_ports, found.mutual_tls) == (("web", "81"), False)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("timeout", "5"),
        ("timeout", "-1s"),
        ("retries", "11"),
        ("trace-percent", "nan"),
        ("trace-collector", "http://192.0.2.1/"),
        ("mutual-tls", "off"),
        ("timeuot", "1s"),
    ],
)
def test_a_bad_annotation_is_named_and_changes_nothing(name, value):
    found, problems = settings.read({name: value}, "default")
    assert found == Settings()
    assert name in problems[name].message


@given(st.sampled_from(sorted(VALID)), st.text("0123456789.,/*:%hms-x ²\n", max_size=8))
def test_any_text_concerns_only_its_own_annotation(name, value):
    assert settings.read(VALID | {name: value}, "default")[1].keys() <= {name}


@pytest.mark.parametrize(
    ("text", "allowed"),
    [
        ("", ""),
        ("a", "default/a"),
        ("x/a, podling:ingress", "x/a podling:ingress"),
        ("default/*", "default/a default/b"),
        ("*/*", "default/a default/b x/a"),
        ("a, *", ""),
        ("*/a", ""),
        ("a, podling:unknown", ""),
    ],
)
def test_the_callers_are_exactly_those_listed(text, allowed):
    rule = settings.read({"allowed-callers": text}, "default")[0].callers
    everyone = [
        "default/a",
        "default/b",
        "x/a",
        "podling:ingress",
        "podling:outside",
        "podling:unknown",
    ]
    assert list(filter(rule.allows, everyone)) == allowed.split()


@pytest.mark.parametrize(
    ("port", "listed", "is_http"),
    [
        ({"port": 80}, None, True),
        ({"port": 9, "name": "grpc-api"}, None, True),
        ({"port": 9, "appProtocol": "kubernetes.io/h2c"}, None, True),
        ({"port": 9, "name": "api"}, ("9",), True),
        ({"port": 5432}, None, False),
        ({"port": 443, "name": "https"}, None, False),
        ({"port": 80, "name": "tcp-game"}, None, False),
        ({"port": 80, "name": "http", "appProtocol": "mysql"}, None, False),
        ({"port": 80, "name": "http", "protocol": "UDP"}, None, False),
        ({"port": 80, "name": "http"}, (), False),
    ],
)
def test_which_ports_are_http(port, listed, is_http):
    assert bool(http_ports(service(ports=[port]), Settings(http_ports=listed))) == is_http


def test_a_namespace_covers_all_services_but_the_clusters_own_and_those_that_opt_out():
    made = [service(name, selector={"a": "b"}) for name in ("kubernetes", "web", "open", "out")]
    services = {meta.key(one): one for one in (*made, service("bare", "None"))}
    services["default/open"]["metadata"]["annotations"] = annotations(allowed_callers="*")
    services["default/out"]["metadata"]["annotations"] = annotations(enabled="false")
    values = annotations(allowed_callers="shop", timeout="soon")
    plan = plans.plan({"metadata": {"name": "default", "annotations": values}}, services, [])
    restricted = {key: one.settings.callers is not None for key, one in plan.services.items()}
    assert restricted == {"default/web": True, "default/open": False, "default/bare": True}
    said = {key: one.reason for key, one in plan.problems}
    assert said == {"default": "InvalidAnnotation", "default/bare": "AnnotationWithoutEffect"}
