"""Which stored release records are accepted as valid."""

import pytest

from podling.deploy.model import ProjectError, Service
from podling.deploy.releases import release
from podling.deploy.settings import Settings
from tests.podling.deploy import made_projects


def recorded(objects=None, **summary):
    objects = objects or made_projects.objects(Service("web", "app"))
    made = release.Release(
        1, release.Summary("deploy", **summary), objects=objects, settings=Settings()
    )
    return release.encode("shop", made)


def test_a_release_config_map_is_rejected_without_the_secret_that_has_its_digest():
    secret, record = recorded()
    _, other = recorded(made_projects.objects(Service("web", "privileged")))
    assert release.decode(record, secret).summary.images == {"web": "app"}
    assert release.decode(other, secret) is release.decode(record, None) is None
    assert release.entry(other).number == 1


@pytest.mark.parametrize(("kind", "namespace"), [("RoleBinding", "shop"), ("Service", "blog")])
def test_a_release_record_with_an_unexpected_kind_or_namespace_is_rejected(kind, namespace):
    secret, record = recorded([{"kind": kind, "metadata": {"namespace": namespace}}])
    assert release.decode(record, secret) is None


def test_a_release_record_in_a_newer_format_is_refused():
    with pytest.raises(ProjectError, match="a newer Podling"):
        release.entry(recorded(format=2)[1])
