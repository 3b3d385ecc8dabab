"""How `.env`, the shell and `podling project env` combine into a release's variables."""

import pytest

from podling.deploy import settings
from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Choices, Folder, Past
from tests.podling.deploy.packing.made_projects import write

COMPOSE = """
services:
  web: {build: ., command: run, env_file: .env, environment: ["URL=db:${PIN:-none}", MODE=a]}
  db: {image: "postgres:${TAG:-15}", environment: {PASSWORD: $PIN, TZ: null}}
"""


@pytest.fixture
def read(tmp_path):
    def read(files, kept=None, shell=None, **options):
        folder = write(tmp_path / "shop", files)
        return Folder(folder, shell or {}, Choices(**options)).project(past=Past(kept)).settings

    return read


@pytest.mark.parametrize("files", [{"Procfile": "web: run"}, {"compose.yaml": COMPOSE}])
def test_stored_variables_are_replaced_by_a_new_env_file_but_kept_if_the_file_is_missing(
    read, files, tmp_path
):
    first = read(files | {".env": "A=1\nB=2"})
    second = read({".env": "B=3\nC=4"}, first)
    assert settings.differences(first, second) == [
        "variables added: C",
        "variables changed: B",
        "variables removed: A",
    ]
    (tmp_path / "shop/.env").unlink()
    assert read({}, second).values("web") == second.values("web")
    assert "B" not in read({".env": ""}, second).values("web")


def test_a_first_deploy_fails_if_an_env_file_that_the_compose_file_names_is_missing(read):
    with pytest.raises(ProjectError, match=r"\.env does not exist"):
        read({"compose.yaml": COMPOSE})


def test_project_env_overrides_the_shell_which_overrides_the_env_file(read):
    first = read({"compose.yaml": COMPOSE, ".env": "PIN=file"}, shell={"PIN": "shell", "HOME": "/"})
    assert (first.values("db"), first.shell) == ({"PASSWORD": "shell"}, {"PIN": "shell"})
    changed = first.changed({"PIN": "set", "MODE": "b", "TZ": "UTC"}, [])
    for each in (changed, read({}, changed, {"PIN": "shell"})):
        assert each.values("db") == {"PASSWORD": "set", "TZ": "UTC"}
        assert each.of("web") == ({}, {"PIN": "set", "URL": "db:set", "MODE": "b", "TZ": "UTC"})
    unset = changed.changed({}, ["PIN", "MODE", "TZ"])
    assert unset.of("web") == ({"MODE": "a"}, {"URL": "db:none"})


@pytest.mark.parametrize(
    ("files", "values", "unset", "problem"),
    [
        ({"Procfile": "web: run"}, {"PORT": "1"}, [], "outside its services"),
        ({"compose.yaml": COMPOSE}, {"TAG": "16"}, [], "outside its services"),
        ({"compose.yaml": COMPOSE, ".env": "A=1\nB=$A"}, {}, ["A"], "outside its services"),
        ({"compose.yaml": "services: {a: {image: a}}"}, {"A": "1"}, [], "no service would get A"),
        ({"Procfile": "web: run"}, {}, ["A"], "A is set neither"),
    ],
)
def test_project_env_refuses_a_change_that_could_not_take_effect(
    read, files, values, unset, problem
):
    with pytest.raises(ValueError, match=problem):
        read({".env": ""} | files).changed(values, unset)


def test_a_project_deployed_with_another_env_file_never_falls_back_to_dot_env(read, tmp_path):
    files = {
        "compose.yaml": COMPOSE,
        ".env": "PIN=production\nONLY=1",
        "staging.env": "PIN=staging",
    }
    staging = read(files, env_file="staging.env")
    assert staging.values("web") == {"PIN": "staging", "URL": "db:staging", "MODE": "a"}
    assert read({}, staging) == staging
    (tmp_path / "shop/staging.env").unlink()
    assert read({}, staging) == staging
