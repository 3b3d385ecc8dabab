"""Which hosts a project may have."""

import pytest

from podling.controlplane.apiserver.admission.project_limits import hosts

TAKEN = {"blog.example.org", "*.apps.example.org", "*.localhost", "old.shop.localhost"}


@pytest.mark.parametrize(
    "host", ["shop.localhost", "api.shop.localhost", "shop.example.org", "a.b.apps.example.org"]
)
def test_a_project_may_use_its_own_localhost_names_and_any_unclaimed_host(host):
    assert hosts.why_forbidden(host, "shop", TAKEN) == ""


@pytest.mark.parametrize(
    ("host", "why"),
    [
        ("", "others' hosts"),
        ("*.example.com", "others' hosts"),
        ("localhost", "neither"),
        ("blog.localhost", "neither"),
        ("workshop.localhost", "neither"),
        ("shop.blog.localhost", "neither"),
        ("blog.example.org", "another namespace"),
        ("shop.apps.example.org", "another namespace"),
        ("old.shop.localhost", "another namespace"),
    ],
)
def test_a_host_that_belongs_or_could_belong_to_another_namespace_is_refused(host, why):
    assert why in hosts.why_forbidden(host, "shop", TAKEN)
