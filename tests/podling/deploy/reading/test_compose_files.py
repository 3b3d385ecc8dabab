"""Several compose files are merged into one, as `docker compose config` would merge them."""

import pytest

from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Past
from tests.podling.deploy.reading.folders import Read

BASE = """
services:
  web:
    image: a
    command: [serve, --slow]
    environment: [A=1, B=1]
    ports: ["8080:80"]
    volumes: [one:/data, one:/other]
    cap_add: [CHOWN]
  db: {image: b}
volumes: {one: , two: }
"""
OVER = """
services:
  web:
    command: [serve]
    environment: {B: 2, C: 2}
    ports: ["8443:443"]
    volumes: [two:/data]
    cap_add: !override [KILL]
  db: !reset null
"""


@pytest.mark.parametrize(
    ("files", "choices"),
    [
        ({"compose.override.yaml": OVER}, {}),
        ({"prod.yaml": OVER}, {"files": ["compose.yaml", "prod.yaml"]}),
        ({"prod.yaml": OVER, ".env": "COMPOSE_FILE=compose.yaml:prod.yaml"}, {}),
    ],
)
def test_a_later_compose_file_is_merged_into_an_earlier_one(tmp_path, files, choices):
    read = Read(tmp_path, {"compose.yaml": BASE} | files, **choices)
    assert list(read.services) == ["web"]
    assert (read.web.command, read.values()) == (["serve"], {"A": "1", "B": "2", "C": "2"})
    assert [each.number for each in read.web.ports] == [80, 443]
    assert [each[:2] for each in read.web.claims] == [("two", "/data"), ("one", "/other")]
    assert read.web.security == {"capabilities": {"add": ["KILL"]}}


def test_the_override_file_is_not_read_if_a_compose_file_is_named_explicitly(tmp_path):
    files = {"compose.yaml": BASE, "compose.override.yaml": OVER}
    assert "db" in Read(tmp_path, files, files=["compose.yaml"]).services


def test_paths_in_included_and_extended_files_are_relative_to_those_files(tmp_path):
    files = {
        "compose.yaml": "include: [db/compose.yaml]\n"
        "services: {web: {extends: {file: lib/base.yaml, service: b}, environment: {A: own}}}",
        "db/compose.yaml": "services: {db: {image: i, environment: [P=$PIN], env_file: db.env}}",
        "db/.env": "PIN=hush",
        "db/db.env": "E=1",
        "lib/base.yaml": "services: {a: {build: ., command: run}, "
        "b: {extends: a, environment: [A=1, B=2]}}",
    }
    read = Read(tmp_path, files)
    assert read.values("db") == {"P": "hush", "E": "1"}
    assert (read.web.build, read.values()) == (str(read.root / "lib"), {"A": "own", "B": "2"})


@pytest.mark.parametrize("text", ["include: [compose.yaml]", "services: {a: {extends: a}}"])
def test_a_cycle_of_include_or_extends_is_refused(tmp_path, text):
    with pytest.raises(ProjectError, match="reads itself"):
        Read(tmp_path, {"compose.yaml": text})


def test_an_explicit_key_overrides_a_yaml_merge_key_that_follows_it(tmp_path):
    text = "x-a: &a {image: i, command: serve}\nservices: {web: {command: work, <<: *a}}"
    assert Read(tmp_path, {"compose.yaml": text}).web.command == ["work"]


def test_a_later_env_file_can_refer_to_variables_of_earlier_ones(tmp_path):
    files = {
        "compose.yaml": "services: {web: {image: i, env_file: [a, b], "
        "environment: {DB: $COMPOSE_PROJECT_NAME}}}",
        "a": "HOST=base\nUSER=ann",
        "b": "HOST=live\nURL=$USER@$HOST/$DB",
    }
    assert Read(tmp_path, files).values()["URL"] == "ann@live/shop"


@pytest.mark.parametrize(
    ("how", "names"),
    [
        ({}, ["web"]),
        ({"profiles": ["b"]}, ["web", "tool"]),
        ({"shell": {"COMPOSE_PROFILES": "x,a"}}, ["web", "tool"]),
    ],
)
def test_a_service_with_profiles_is_deployed_only_if_one_of_them_is_chosen(tmp_path, how, names):
    text = "services: {web: {image: i}, tool: {image: i, profiles: [a, b]}}"
    assert list(Read(tmp_path, {"compose.yaml": text}, **how).services) == names


def test_a_deployed_service_with_ports_stays_when_the_next_deploy_names_no_profile(tmp_path):
    text = "services: {web: {image: i}, admin: {image: i, profiles: [a], ports: [80]}, "
    files = {"compose.yaml": text + "seed: {image: i, profiles: [a]}}"}
    past = Past(Read(tmp_path, files, profiles=["a"]).project.settings)
    assert list(Read(tmp_path, files, past).services) == ["web", "admin"]
    assert list(Read(tmp_path, files, past, profiles=["none"]).services) == ["web"]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "compose.yaml: the file names no service"),
        ("services: {a: {image: a, profiles: [web, db]}}", "with --profile .* among: db, web"),
        ("services:\n\tweb: {image: a}", "line 2 is indented with a tab"),
        ("services:\n  web:\n    image:\N{NO-BREAK SPACE}a\n    init: true", "no-break space"),
    ],
)
def test_an_unusable_compose_file_gets_one_error_that_names_the_cause(tmp_path, text, cause):
    with pytest.raises(ProjectError, match=cause) as refusal:
        Read(tmp_path, {"compose.yaml": text})
    assert len(refusal.value.args) == 1


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        ({"compose.yaml": "services:\n~~web: {image: a}"}, "compose.yaml: line 2 has a no-break"),
        ({"Procfile": "a: echo '~' # ~\nweb: python~a.py"}, "^Procfile: line 2 has a no-break"),
        ({"Procfile": "# Nothing."}, "Procfile: the file names no service"),
        ({"Procfile": "web: a", ".env": "A=~\nB~=c"}, ".env: line 2 .* has a no-break"),
        (
            {"compose.yaml": "services: {web: {image: a, env_file: b.env}}", "b.env": "export~B=c"},
            "b.env: line 1 .* has a no-break",
        ),
    ],
)
def test_a_refusal_names_the_file_and_a_cause_that_cannot_be_seen(tmp_path, files, cause):
    with pytest.raises(ProjectError, match=cause):
        Read(tmp_path, {name: it.replace("~", "\N{NO-BREAK SPACE}") for name, it in files.items()})


@pytest.mark.parametrize(
    ("keys", "notes"),
    [("pids_limit: 50", 1), ("deploy: {resources: {limits: {pids: 5}}}", 1), ("pids_limit: -1", 0)],
)
def test_a_limit_on_processes_is_accepted_with_a_note(tmp_path, keys, notes):
    found = Read(tmp_path, {"compose.yaml": f"services: {{web: {{image: a, {keys}}}}}"})
    assert sum("processes of web is not enforced" in each for each in found.project.notes) == notes
