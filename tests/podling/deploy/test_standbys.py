"""Which claims of a compose file ask for a standby."""

import pytest

from podling.deploy import standbys
from podling.deploy.live import Live
from podling.deploy.model import ProjectError
from podling.deploy.releases.drafts import Drafts
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Summary
from podling.kube.objects import meta
from podling.kube.objects.database_roles import WANTED
from tests.podling.deploy.reading.folders import Read

USUAL = "image: postgres:17, volumes: [data:/var/lib/postgresql/data]"


def read(tmp_path, db, rest="", **choices):
    text = f"services:\n  db: {{{db}}}\n{rest}\nvolumes: {{data: , more: }}"
    dockerfile = "FROM postgres:17\nENV TZ=UTC\n"
    return Read(tmp_path, {"compose.yaml": text, "db/Dockerfile": dockerfile}, **choices)


def wishes(found):
    noted = ((meta.name(each), meta.annotations(each)) for each in found.objects.values())
    return {name: notes[WANTED] for name, notes in noted if WANTED in notes}


@pytest.mark.parametrize(
    "db",
    [
        USUAL,
        f"{USUAL}, x-podling: {{standby: true}}",
        "image: pgvector/pgvector:pg18, volumes: [data:/var/lib/postgresql]",
        "image: postgis/postgis, volumes: [data:/var/lib/postgresql/18/docker/]",
        "image: postgres, volumes: [data:/srv], environment: {PGDATA: /srv/pg/}",
        "image: acme/db, volumes: [data:/var/lib/postgresql], environment: [POSTGRES_PASSWORD=x]",
        "build: db, volumes: [data:/var/lib/postgresql/data]",
    ],
)
def test_the_data_claim_of_a_postgresql_server_asks_for_a_standby(tmp_path, db):
    found = read(tmp_path, db)
    assert (wishes(found), standbys.obstacles(found.project)) == ({"data": "true"}, [])


@pytest.mark.parametrize(
    "db",
    [
        "image: postgres, volumes: [data:/backups]",
        "image: postgres, volumes: ['data:/var/lib/postgresql/data:ro']",
        "image: alpine, volumes: [data:/var/lib/postgresql/data]",
        "image: shop, volumes: [data:/uploads], environment: [POSTGRES_PASSWORD=x]",
        f"{USUAL}, environment: {{PGDATA: /elsewhere}}",
        f"{USUAL}, x-podling: {{schedule: '0 3 * * *'}}",
    ],
)
def test_other_services_ask_for_nothing(tmp_path, db):
    assert wishes(read(tmp_path, db)) == {}


@pytest.mark.parametrize(
    ("db", "rest", "why"),
    [
        (USUAL.replace("]", ", more:/backups]"), "", "another volume at /backups"),
        (USUAL, "  tar: {image: alpine, volumes: ['data:/d:ro']}", "the volume data with tar"),
        (
            "image: pgvector/pgvector, volumes: [data:/d], environment: [PGDATA=/d], "
            "deploy: {replicas: 2, update_config: {order: start-first}}",
            "",
            "several of its pods",
        ),
    ],
)
def test_an_obstacle_is_named_unless_the_standby_is_declined(tmp_path, db, rest, why):
    found = read(tmp_path, db, rest)
    [note] = standbys.obstacles(found.project)
    assert why in note
    assert wishes(found) == {"data": "false"}
    declined = read(tmp_path, f"{db}, x-podling: {{standby: false}}", rest)
    assert standbys.obstacles(declined.project) == []


def test_declining_changes_the_claim_but_not_the_pod(tmp_path):
    declined = read(tmp_path, f"{USUAL}, x-podling: {{standby: false}}")
    assert wishes(declined) == {"data": "false"}
    assert declined.template("db") == read(tmp_path, USUAL).template("db")
    with pytest.raises(ProjectError, match="x-podling: expected true or false"):
        read(tmp_path, f"{USUAL}, x-podling: {{standby: maybe}}")


@pytest.mark.parametrize("knows_standbys", [True, False])
def test_a_cluster_of_an_earlier_release_is_asked_for_no_standby(tmp_path, knows_standbys):
    live, project = Live("shop", {}), read(tmp_path, USUAL).project
    drafts = Drafts(History(live), live, b"salt", "me", "")
    objects = drafts.deploy(project, {}, Summary(""), knows_standbys=knows_standbys).release.objects
    assert any(WANTED in meta.annotations(each) for each in objects) is knows_standbys
