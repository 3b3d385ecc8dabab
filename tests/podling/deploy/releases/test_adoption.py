"""A release is reconstructed correctly from the running objects of a project without records."""

from podling.deploy.live import key
from podling.deploy.model import Port, Service
from podling.deploy.releases import adoption
from podling.deploy.settings import Recipe
from podling.kube import kinds
from podling.node.images import packed_names
from tests.podling.deploy.simulated_projects import DATA
from tests.podling.deploy.stored_projects import Stored

CODE = packed_names.of_built("shop", f"sha256:{'1' * 64}")


def own(name, **fields):
    recipe = Recipe(files=[{"COMMON": "a", "OWN": name}], literals={"PRICE": "$(1)"})
    return Service(name, CODE, recipe=recipe, **fields)


def adopted():
    """Return a release, and the one that is reconstructed from its objects without its record."""
    shop = Stored()
    draft = shop.draft(
        Service("db", "postgres", recipe=Recipe(files=[{"COMMON": "a"}]), claims=DATA),
        own("migrate", is_job=True, claims=DATA),
        own("web", ports=[Port(80, is_published=True)], replicas=2),
    )
    shop.add(*draft.secrets, *draft.release.objects)
    return draft.release, adoption.adopted(shop.live, 1)


def test_a_reconstructed_release_has_the_specs_that_were_deployed():
    deployed, found = ({key(it): it for it in each.objects} for each in adopted())
    for kind, name in deployed:
        if kind != kinds.NETWORK_POLICY:
            assert found[kind, name]["spec"] == deployed[kind, name]["spec"]


def test_a_reconstructed_release_keeps_the_variables_of_each_service():
    deployed, found = (each.settings for each in adopted())
    assert [*map(found.of, deployed.recipes)] == [*map(deployed.of, deployed.recipes)]
    assert (found.file, found.is_inferred) == ({"COMMON": "a"}, True)
    changed = found.changed({"NEW": "b"}, ["COMMON"])
    assert changed.values("db") == {"COMMON": "a"}
    assert changed.values("web") == {"NEW": "b", "OWN": "web", "PRICE": "$(1)"}


def test_a_reconstructed_release_runs_jobs_after_databases_and_before_the_project_s_code():
    assert adopted()[1].summary.needs == {"db": [], "migrate": ["db"], "web": ["migrate"]}
