"""A rollback keeps the data volumes that were added after the old release, and
restores the rest.
"""

import pytest

from podling.deploy import checks, own_objects
from podling.deploy.model import Claim
from podling.kube.objects import meta, project_labels
from podling.node.images import packed_names
from tests.podling.deploy.simulated_projects import DATA, service
from tests.podling.deploy.stored_projects import Stored

UPLOADS = Claim("uploads", "/uploads", is_written=True)


def code(name, version, **settings):
    return service(name, version, image=packed_names.name("shop", version), **settings)


def by_key(objects):
    return {(each["kind"], meta.name(each)): each for each in objects}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({}, {"claims": [UPLOADS]}),
        ({"replicas": 3}, {"claims": [UPLOADS]}),
        ({"claims": DATA}, {"claims": [*DATA, UPLOADS]}),
        ({"memory_mounts": {"/cache": ""}}, {"claims": [UPLOADS], "memory_mounts": {"/cache": ""}}),
        ({"memory_mounts": {"/uploads": ""}}, {"claims": [UPLOADS]}),
        ({}, {"claims": [UPLOADS._replace(is_written=False)]}),
        ({"schedule": "@daily"}, {"claims": [UPLOADS], "schedule": "@daily"}),
    ],
)
def test_a_rollback_mounts_a_newly_added_volume_into_the_old_code(old, new):
    shop = Stored()
    shop.deploy(code("web", "1", **old))
    shop.deploy(code("web", "2", **new))

    draft, expected = shop.drafts.rollback(1, ()), shop.draft(code("web", "1", **new)).release

    assert by_key(draft.release.objects).keys() == by_key(expected.objects).keys()
    found, wanted = (each.workloads["web"] for each in (draft.release, expected))
    assert checks.removed(found)["spec"] == checks.removed(wanted)["spec"]
    assert "web keeps the volume uploads at /uploads" in draft.notes


@pytest.mark.parametrize(
    "claim", [DATA[0]._replace(target="/moved"), DATA[0]._replace(name="other")]
)
def test_a_rollback_restores_the_old_name_and_mount_path_of_a_volume(claim):
    shop = Stored()
    first = shop.deploy(code("web", "1", claims=DATA))
    shop.deploy(code("web", "2", claims=[claim]))
    assert shop.drafts.rollback(1, ()).release.objects == first.objects


def test_a_rollback_returns_a_volume_to_the_service_that_wrote_to_it_before():
    shop = Stored()
    first = shop.deploy(code("web", "1"), code("worker", "1", claims=DATA))
    shop.deploy(code("web", "2", claims=DATA), code("worker", "2"))
    assert shop.drafts.rollback(1, ()).release.objects == first.objects


def test_a_rollback_keeps_services_that_now_share_volumes_on_one_node():
    def services(version):
        return code("web", version, claims=[*DATA, UPLOADS]), code("worker", version, claims=DATA)

    shop = Stored()
    shop.deploy(code("web", "1"), code("worker", "1"))
    shop.deploy(*services("2"))
    expected = shop.draft(*services("1")).release
    assert shop.drafts.rollback(1, ()).release.workloads == expected.workloads


def test_a_rollback_keeps_a_newer_third_party_image_only_if_it_has_written_to_a_volume():
    shop = Stored()
    shop.deploy(service("db", image="postgres:15"), service("blog", image="ghost"))
    shop.deploy(
        service("db", "2", image="postgres:16", claims=DATA),
        service("blog", "2", image="ghost", claims=[UPLOADS]),
    )
    back = shop.drafts.rollback(1, ()).release
    assert own_objects.container(back.workloads["db"])["image"] == "postgres:16"
    assert back.settings.values("blog") == {"V": "1"}
    assert own_objects.claim_paths(back.workloads["blog"]) == {"uploads": "/uploads"}


def test_a_rollback_keeps_a_service_s_new_mount_of_a_volume_that_another_service_already_had():
    shop = Stored()
    shop.deploy(code("web", "1"), code("worker", "1", claims=DATA))
    shop.deploy(code("web", "2", claims=DATA), code("worker", "2", claims=DATA))
    web = shop.drafts.rollback(1, ()).release.workloads["web"]
    assert own_objects.claim_paths(web) == {"data": "/data"}


def test_a_rollback_keeps_the_pod_anti_affinity_for_both_the_old_and_the_new_volume():
    shop = Stored()
    shop.deploy(code("web", "1", claims=DATA))
    shop.deploy(code("web", "2", claims=[UPLOADS]))
    spec = shop.drafts.rollback(1, ()).release.workloads["web"]["spec"]["template"]["spec"]
    (terms,) = spec["affinity"]["podAntiAffinity"].values()
    labels = {label for term in terms for label in term["labelSelector"]["matchLabels"]}
    assert labels == {project_labels.WRITES + "data", project_labels.WRITES + "uploads"}
