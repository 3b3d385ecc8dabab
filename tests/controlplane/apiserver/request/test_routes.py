from collections.abc import Mapping

import pytest

from podling.controlplane.apiserver.request import routes

NO_QUERY: Mapping[str, str] = {}


@pytest.mark.parametrize(
    ("method", "path", "expected"),
    [
        ("GET", "/api/v1/pods", ("list", "pods", "", "", "")),
        ("GET", "/api/v1/pods/", ("list", "pods", "", "", "")),
        ("GET", "/api/v1/namespaces/web/pods", ("list", "pods", "web", "", "")),
        ("HEAD", "/api/v1/namespaces/web/pods/a", ("get", "pods", "web", "a", "")),
        ("POST", "/api/v1/namespaces/web/pods", ("create", "pods", "web", "", "")),
        ("PUT", "/api/v1/namespaces/web/pods/a", ("update", "pods", "web", "a", "")),
        ("PATCH", "/api/v1/namespaces/web/pods/a", ("patch", "pods", "web", "a", "")),
        ("DELETE", "/api/v1/namespaces/web/pods/a", ("delete", "pods", "web", "a", "")),
        ("DELETE", "/api/v1/namespaces/web/pods", ("deletecollection", "pods", "web", "", "")),
        ("GET", "/api/v1/namespaces/web/pods/a/log", ("get", "pods", "web", "a", "log")),
        ("GET", "/api/v1/namespaces", ("list", "namespaces", "", "", "")),
        ("GET", "/api/v1/namespaces/web", ("get", "namespaces", "", "web", "")),
        (
            "PUT",
            "/api/v1/namespaces/web/finalize",
            ("update", "namespaces", "", "web", "finalize"),
        ),
        ("PUT", "/api/v1/nodes/n/status", ("update", "nodes", "", "n", "status")),
        ("GET", "/api/v1/watch/pods", ("watch", "pods", "", "", "")),
        ("GET", "/api/v1/watch/namespaces/web/pods/a", ("watch", "pods", "web", "a", "")),
        (
            "PATCH",
            "/apis/apps/v1/namespaces/web/deployments/d/scale",
            ("patch", "deployments", "web", "d", "scale"),
        ),
    ],
)
def test_request_lines_become_routes(method: str, path: str, expected: object) -> None:
    route = routes.parse(method, path, NO_QUERY)
    assert route.is_resource
    found = (route.verb, route.resource, route.namespace, route.name, route.subresource)
    assert found == expected


@pytest.mark.parametrize(
    ("value", "verb"), [("true", "watch"), ("1", "watch"), ("", "watch"), ("0", "list")]
)
def test_the_watch_parameter_turns_a_list_into_a_watch(value: str, verb: str) -> None:
    assert routes.parse("GET", "/api/v1/pods", {"watch": value}).verb == verb


def test_names_are_percent_decoded_and_an_encoded_slash_does_not_split() -> None:
    route = routes.parse("GET", "/api/v1/namespaces/web/pods/a%2Fb", NO_QUERY)
    assert route.name == "a/b"


def test_what_follows_a_subresource_is_its_tail() -> None:
    route = routes.parse("GET", "/api/v1/namespaces/web/pods/a/proxy/x/y", NO_QUERY)
    assert (route.subresource, route.tail) == ("proxy", "x/y")


@pytest.mark.parametrize(
    ("path", "clean"),
    [("/version", "/version"), ("/", "/"), ("//api/v1/", "/api/v1"), ("/apis/apps/v1", None)],
)
def test_other_paths_are_no_resources(path: str, clean: str | None) -> None:
    route = routes.parse("GET", path, NO_QUERY)
    assert not route.is_resource
    assert route.verb == "get"
    assert route.path == (clean or path)


def test_a_field_selector_on_the_name_is_passed_to_the_authoriser() -> None:
    query = {"fieldSelector": "metadata.name=n,spec.unschedulable=false"}
    assert routes.parse("GET", "/api/v1/nodes", query).selected_name == "n"
    assert routes.parse("GET", "/api/v1/nodes", {"fieldSelector": "=\\"}).selected_name == ""
