"""A uv.lock and a pylock.toml are checked and installed, with the real uv."""

import subprocess
import sys

import pytest
import uv

from podling.deploy.model import ProjectError
from tests.podling.deploy.dependencies.made_packages import package
from tests.podling.deploy.dependencies.python.made_indexes import installed
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

pytestmark = pytest.mark.ci

WEB = """requires-python = ">=3.9"
dependencies = ["lib", "inner>=1"]
[dependency-groups]
docs = ["linter"]
[tool.uv.sources]
lib = {workspace = true}"""


def run_uv(folder, *arguments):
    command = [uv.find_uv_bin(), *arguments, "--quiet", "--python", sys.executable]
    subprocess.run(command, cwd=folder, check=True)


@pytest.fixture
def web(tmp_path, index):
    for name in ("inner", "linter", "unrelated"):
        index.add("public", name)
    root = write(tmp_path / "all", {"pyproject.toml": "[tool.uv.workspace]\nmembers = ['*']"})
    write(root / "lib", package("lib", files={"lib.py": "one"}))
    write(root / "other", package("other", more="dependencies = ['unrelated']"))
    more = f"{WEB}\n[tool.uv]\ndefault-groups = ['docs']"
    write(root / "web", package("web", more=more) | {"Procfile": "web: web", "src/web.py": ""})
    run_uv(root, "lock")
    index.add("public", "inner", "2.0")
    return root / "web"


def test_a_member_of_a_workspace_gets_its_own_locked_packages(web):
    staged = Staged(web)
    assert installed(staged) == ["inner-1.0", "lib-1.0", "web-1.0"]
    assert staged.files(".venv/lib/*/site-packages/lib.py")
    write(web.parent, {"web/src/web.py": "edited", "other/code.py": ""})
    assert not Staged(web).has_installed
    assert Staged(write(web.parent, {"lib/code.py": ""}) / "web").has_installed


def test_a_group_is_installed_if_a_command_runs_its_program(web):
    assert "linter-1.0" in installed(Staged(write(web, {"Procfile": "web: linter --watch"})))


@pytest.mark.parametrize(
    ("old", "new"), [("inner>=1", "inner>=2"), (', "inner>=1"', ""), ('["linter"]', "[]")]
)
def test_a_stale_lock_is_refused(web, old, new):
    write(web, package("web", more=WEB.replace(old, new)))
    with pytest.raises(ProjectError, match=r"uv\.lock .*; run: uv lock$"):
        Staged(web)


def test_a_lock_is_not_stale_for_a_user_with_another_index(web, index, monkeypatch):
    index.add("mirror", "inner", "3.0")
    monkeypatch.setenv("UV_DEFAULT_INDEX", index.url("mirror"))
    assert "inner-1.0" in installed(Staged(web))


def test_a_lock_is_installed_for_a_python_that_this_machine_lacks(tmp_path, index):
    index.add("public", "inner")
    settings = "[project]\nname='a'\nversion='1'\nrequires-python='>=3.9'\ndependencies=['inner']"
    shop = write(tmp_path / "shop", {"pyproject.toml": settings, "Procfile": "web: inner"})
    run_uv(shop, "lock")
    for each in (shop / "uv.lock", shop / "pyproject.toml"):
        each.write_text(each.read_text().replace(">=3.9", "==3.9.*"))
    assert Staged(shop, {"pythons": ("python3.9",)}).files(".venv/lib/python3.9/*/inner.py")


def test_pylock_beats_pyproject_and_is_refused_if_stale(tmp_path, index):
    index.add("public", "inner")
    settings = "[project]\nname='a'\nversion='1'\ndependencies=['inner']"
    shop = write(tmp_path / "shop", {"pyproject.toml": settings, "Procfile": "web: inner"})
    run_uv(shop, "pip", "compile", "pyproject.toml", "--output-file=pylock.toml")
    index.add("public", "inner", "2.0")
    assert installed(Staged(shop)) == ["inner-1.0"]
    write(shop, {"pyproject.toml": settings.replace("'inner'", "'inner>1'")})
    with pytest.raises(ProjectError, match=r"pylock\.toml lacks inner>1"):
        Staged(shop)
