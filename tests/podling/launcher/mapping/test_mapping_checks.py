"""The options of a project, and the warnings of `podling image map`."""

import os
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("VIRTUAL_ENV", "CONDA_PREFIX"):
        monkeypatch.delenv(name, raising=False)
    for folder in ("tools/bin", "other/bin", "cluster", "shop"):
        Path(folder).mkdir(parents=True)
    Path("tools/bin/uvicorn").touch(0o755)
    Path("shop/main.py").touch()
    Path("app.py").touch()
    monkeypatch.setenv("PATH", str(tmp_path / "tools/bin"), prepend=":")


def image(line):
    return CliRunner().invoke(main, ["--dir", "cluster", "image", *shlex.split(line)])


def stored():
    return ImageTable(Layout.at(Path("cluster"))).get("web")


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ("uvicron foo", "-- uvicorn foo"),
        ("'uvicorn foo'", "-- uvicorn foo"),
        ("'uvicorn foo | cat'", "-- sh -c 'uvicorn foo | cat'"),
        ("DEBUG=1 uvicorn", "--env DEBUG=1 -- uvicorn"),
        ("'DEBUG=1 uvicorn'", "--env DEBUG=1 -- uvicorn"),
        ("python app.py", "--project . -- python app.py"),
        ("app.py", "--project . -- python app.py"),
        ("python -m shop.main", "--project . -- python -m shop.main"),
        ("uvicorn shop.main:app", "--project . -- uvicorn shop.main:app"),
    ],
)
def test_a_mistake_is_stored_with_a_warning_whose_remedy_has_none(given, meant):
    assert f"try: podling image map web {meant}\n" in image(f"map web -- {given}").output
    assert list(stored()) == shlex.split(given)
    result = image(f"map web {meant}")
    assert (result.exit_code, "warning" in result.output) == (0, False)


def test_the_venv_is_the_given_one_else_that_of_the_project_else_the_active_one(monkeypatch):
    def venv(options):
        image(f"map web {options} -- uvicorn")
        return Path(stored().venv).name

    assert venv("--project .") == ""
    monkeypatch.setenv("VIRTUAL_ENV", os.path.abspath("tools"))
    assert (venv(""), venv("--project .")) == ("", "tools")
    assert f"--venv {os.path.abspath('tools')} -- uvicorn" in image("map web uvicorn").output
    Path(".venv/bin").mkdir(parents=True)
    assert (venv("--project ."), venv("--project . --venv other")) == (".venv", "other")


def test_options_after_the_program_are_its_own():
    image("map web --env A=b=c uvicorn --env prod --project=x --venv y")
    assert stored() == ("uvicorn", "--env", "prod", "--project=x", "--venv", "y")
    assert (stored().env, stored().project) == ({"A": "b=c"}, "")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root's mapped commands change their user")
def test_a_user_who_cannot_read_the_program_or_the_project_is_named(tmp_path):
    tmp_path.chmod(0o700)
    assert "user 1000 cannot read" in image("map web --user 1000 uvicorn").output
    assert f"chmod o+rX {tmp_path}" in image("map web --user 1000 --project . true").output
    assert "warning" not in image("map web --user 1000 --venv tools uvicorn").output


@pytest.mark.parametrize(
    "option",
    [
        "--project gone",
        "--project app.py",
        "--project /",
        "--project cluster",
        "--venv shop",
        "--env A",
        "--env =1",
    ],
)
def test_a_wrong_option_changes_nothing(option):
    assert (image(f"map web {option} -- uvicorn").exit_code, stored()) == (2, None)


def test_only_projects_can_be_watched():
    image("map web uvicorn")
    assert "no image is mapped with --project" in image("watch").output
    assert "'web' is not mapped with --project" in image("watch web").output
