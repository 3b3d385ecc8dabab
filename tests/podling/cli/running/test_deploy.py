"""How `podling deploy` handles its arguments, in the cases that need no running cluster."""

import shutil

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.layout import Layout
from podling.node.images.image_store import ImageStore
from tests.podling.deploy.packing.made_projects import write


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    write(tmp_path / "shop", {"Procfile": "web: true", ".gitignore": "dist", "dist/a": ""})
    return lambda options: CliRunner().invoke(main, f"--dir c deploy shop {options}")


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ("--down --dry-run", "--down excludes --dry-run"),
        ("--down --scale web=0", "--down excludes --scale"),
        ("--volumes", "--volumes needs --down"),
        ("--dry-run --follow", "--dry-run excludes --follow"),
        ("--file shop/Procfile -- true", "--file excludes a COMMAND"),
    ],
)
def test_options_that_contradict_each_other_are_refused(run, options, problem):
    result = run(options)
    assert (result.exit_code, problem in result.output) == (2, True), result.output


def test_deploy_down_for_a_missing_folder_suggests_the_option_name(run, tmp_path):
    shutil.rmtree(tmp_path / "shop")
    result = run("--down")
    assert (result.exit_code, "--down --name NAME" in result.output) == (2, True), result.output


@pytest.mark.skipif(not shutil.which("git"), reason="git is not installed")
@pytest.mark.parametrize("options", ["", "--include dist"])
def test_the_option_include_packs_a_path_that_git_ignores(run, tmp_path, options):
    result = run(f"--dry-run {options}")
    assert result.exit_code == 0, result.output
    (image,) = ImageStore(Layout.at(tmp_path / "c").image_store).images()
    assert (image.layers[0] / "app/dist/a").exists() == bool(options)
