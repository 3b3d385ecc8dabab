"""What a drafted release inherits from earlier releases."""

from collections import Counter

import pytest

from podling.deploy.live import key
from podling.deploy.model import Project, Service
from podling.deploy.releases.release import Summary
from podling.deploy.settings import Recipe, Settings
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects.project_users import WRITTEN_BY
from tests.podling.deploy.simulated_projects import DATA, service
from tests.podling.deploy.stored_projects import Stored


def deploy(shop, version, writer=""):
    """Record a release with `version` as the value of every variable and as the database's image
    tag.
    """
    recipe = Recipe({"DEFAULT": version}, [None], {"LITERAL": version}, {"PASSWORD": "${PIN}"})
    db = Service("db", f"postgres:{version}", recipe=recipe, claims=DATA)
    app = service("app", version)
    settings = Settings(file={"PIN": version}, recipes={"app": app.recipe, "db": recipe})
    project = Project("shop", [app, db], settings)
    release = shop.record(shop.drafts.deploy(project, {}, Summary("")))
    record = shop.objects[kinds.CONFIG_MAP, release_labels.record_name(release.number)]
    record["metadata"]["annotations"] = {WRITTEN_BY: writer}
    return release


def test_a_database_that_a_rollback_leaves_unchanged_keeps_its_current_variables():
    shop = Stored()
    first, _ = deploy(shop, "15"), deploy(shop, "16")
    current = shop.record(shop.drafts.env({"LITERAL": "overridden"}, ()))
    back = shop.record(shop.drafts.rollback(1, ()))
    assert back.workloads == {"app": first.workloads["app"], "db": current.workloads["db"]}
    assert Counter(map(key, back.objects)) == Counter(map(key, first.objects))
    assert back.settings.file == {"PIN": "15"}
    assert back.settings.of("db") == current.settings.of("db")
    assert shop.drafts.env({}, ()).release.workloads["db"] == current.workloads["db"]


def test_a_variable_restored_by_a_rollback_reaches_an_unchanged_database_only_if_set_again():
    shop = Stored()
    deploy(shop, "15")
    goal = shop.record(shop.drafts.env({"PASSWORD": "old"}, ()))
    deploy(shop, "16")
    current = shop.record(shop.drafts.env({"PASSWORD": "new"}, ()))
    shop.record(shop.drafts.rollback(goal.number, ()))

    unrelated = shop.record(shop.drafts.env({"OTHER": "1"}, ()))
    assert unrelated.workloads["db"] == current.workloads["db"]
    again = shop.drafts.env({"PASSWORD": "old"}, ()).release
    assert again.settings.values("db")["PASSWORD"] == "old"


def test_changing_variables_keeps_the_restrictions_of_the_account_that_wrote_the_release():
    shop = Stored()
    deploy(shop, "15", writer="ann")
    drafts = shop.drafts.env({"PIN": "0"}, ()), shop.drafts.down(), shop.draft(service("web"))
    assert [each.release.writer for each in drafts] == ["ann", "ann", ""]


@pytest.mark.parametrize(
    ("goal", "current", "downgraded", "expected"),
    [("ann", "", [], "ann"), ("", "ben", [], "ben"), ("", "ben", ["db"], "")],
)
def test_a_rollback_has_the_restrictions_of_a_project_user_who_wrote_any_part_of_it(
    goal, current, downgraded, expected
):
    shop = Stored()
    deploy(shop, "15", goal)
    deploy(shop, "16", current)
    assert shop.drafts.rollback(None, downgraded).release.writer == expected
