"""A rollback keeps the project's current domains."""

import msgspec
import pytest

from podling.deploy import domains
from podling.deploy.model import Domain
from podling.deploy.releases.release import Summary
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.project_users import WRITTEN_BY
from tests.podling.deploy import made_projects
from tests.podling.deploy.simulated_projects import service
from tests.podling.deploy.stored_projects import Stored


def draft(shop, services, served):
    """Draft a release of these services. `served` maps each domain to its service."""
    public = [Domain(name, each, domains.by_acme(name)) for name, each in served.items()]
    project = made_projects.project(*services)
    settings = msgspec.structs.replace(
        project.settings, domains=served, is_behind_proxy=bool(served)
    )
    return shop.drafts.deploy(project._replace(domains=public, settings=settings), {}, Summary(""))


def by_key(release):
    return {(each["kind"], meta.name(each)): each for each in release.objects}


@pytest.mark.parametrize(
    ("before", "today"),
    [
        ({}, {"a.example": "web"}),
        ({"a.example": "web"}, {}),
        ({"a.example": "web"}, {"b.example": "web", "c.example": "mail"}),
        ({"a.example": "mail"}, {"a.example": "web"}),
    ],
)
def test_a_rollback_gives_the_old_release_the_current_domains(before, today):
    shop, old = Stored(), [service("web", port=8000), service("mail", port=8025)]
    shop.record(draft(shop, old, before))
    shop.record(draft(shop, [service("web", "2", port=3000), service("mail", "2")], today))

    back, expected = shop.drafts.rollback(1, ()).release, draft(shop, old, today).release

    assert by_key(back) == by_key(expected)
    assert back.settings == expected.settings


@pytest.mark.parametrize("before", [{}, {"a.example": "app"}])
def test_a_rollback_routes_a_domain_to_its_service_under_that_service_s_former_name(before):
    shop = Stored()
    shop.record(draft(shop, [service("app")], before))
    shop.record(draft(shop, [service("site", "2")], {"a.example": "site"}))
    expected = draft(shop, [service("app")], {"a.example": "app"}).release
    back = shop.drafts.rollback(1, ()).release
    assert by_key(back) == by_key(expected)
    assert back.settings.domains == {"a.example": "site"}, "the next deploy has today's services"


def test_a_rollback_drops_the_domain_of_a_service_that_the_old_release_lacks():
    shop = Stored()
    shop.record(draft(shop, [service("web")], {"a.example": "web"}))
    served = {"a.example": "web", "admin.example": "admin"}
    shop.record(draft(shop, [service("web"), service("admin")], served))
    assert [*domains.among(shop.drafts.rollback(1, ()).release.objects)] == ["a.example"]


def test_a_rollback_gives_no_domain_to_an_unrelated_service_that_had_none():
    shop = Stored()
    shop.record(draft(shop, [service("mail")], {}))
    shop.record(draft(shop, [service("mail"), service("site")], {"a.example": "site"}))
    assert not domains.among(shop.drafts.rollback(1, ()).release.objects)


def test_a_rollback_after_deploy_down_restores_the_last_domains():
    shop = Stored()
    shop.record(draft(shop, [service("web")], {}))
    shop.record(draft(shop, [service("web", "2")], {"a.example": "web"}))
    shop.record(shop.drafts.down())
    assert [*domains.among(shop.drafts.rollback(1, ()).release.objects)] == ["a.example"]


@pytest.mark.parametrize(("today", "writer"), [({}, ""), ({"a.example": "web"}, "ann")])
def test_a_rollback_that_keeps_a_project_user_s_domain_has_that_user_s_restrictions(today, writer):
    shop = Stored()
    shop.record(draft(shop, [service("web")], {}))
    shop.record(draft(shop, [service("web", "2")], today))
    record = shop.objects[kinds.CONFIG_MAP, release_labels.record_name(2)]
    record["metadata"]["annotations"] = {WRITTEN_BY: "ann"}
    assert shop.drafts.rollback(1, ()).release.writer == writer


def test_a_rollback_routes_a_domain_to_its_former_service_if_the_current_one_did_not_exist():
    shop, old = Stored(), [service("app"), service("mail")]
    first = shop.record(draft(shop, old, {"a.example": "app"}))
    shop.record(draft(shop, [*old, service("site")], {"a.example": "site"}))
    assert domains.among(shop.drafts.rollback(1, ()).release.objects) == domains.among(
        first.objects
    )
