"""Workloads that call a container's port at its Service, or the reverse."""

import pytest

from tests.podling.diagnosis.network.shop import app, found, service

PORTS = [{"name": "http", "containerPort": 8000}]
API = app("api", ports=PORTS)
LISTENING = {"api-0": [8000]}


@pytest.mark.parametrize("target", [8000, "http"])
@pytest.mark.parametrize(
    ("caller", "change"),
    [
        ({"command": ["sh", "-c", "curl http://api:8000/; sleep 1"]}, "api:8000 to api:80"),
        ({"args": ["--upstream=api.shop:8000"]}, "api.shop:8000 to api.shop:80"),
        ({"args": ["--host", "api", "--port", "8000"]}, "8000 to 80"),
    ],
)
def test_the_containers_port_in_a_command_is_corrected(caller, change, target):
    (one,) = found(API, service("api", target), app("front", **caller), listening=LISTENING)
    assert one.cause == "service-port"
    assert one.remedy.startswith(f"Change {change} in the command of the container main")


@pytest.mark.parametrize(
    ("word", "ready", "count"),
    [("api:80", False, 0), ("api:7", False, 0), ("//api:7", True, 0), ("//api:7", False, 1)],
)
def test_another_port_in_a_command_takes_a_url_and_a_failing_caller(word, ready, count):
    front = app("front", args=[word], ready=ready)
    assert len(found(API, service("api"), front, listening=LISTENING)) == count


def test_a_command_that_has_been_corrected_is_left_alone():
    corrected, _ = app("front", args=["api:80"])
    _, old = app("front", args=["api:8000"])
    assert not found(API, service("api"), corrected, old, listening=LISTENING)


@pytest.mark.parametrize("url", ["http://api:80/", "http://api/"])
def test_a_headless_service_translates_no_port(url):
    objects = API, service("api", clusterIP="None"), app("front", env={"API": url})
    (one,) = found(*objects, listening=LISTENING)
    assert one.summary.endswith("which is headless, and whose pods listen on 8000.")
    assert one.remedy.endswith("API=http://api:8000/")
    for listening in ({"api-0": [80, 8000]}, {"api-0": []}, {}):
        assert not found(*objects, listening=listening)


@pytest.mark.parametrize(("url", "count"), [("http://api/", 1), ("http://api:8000/", 0)])
def test_a_command_may_call_a_headless_service_too(url, count):
    objects = API, service("api", clusterIP="None"), app("front", args=[url])
    assert len(found(*objects, listening=LISTENING)) == count
