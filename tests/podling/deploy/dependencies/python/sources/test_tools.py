"""The locks of Poetry, Pipenv and PDM are checked and exported by the real tools."""

import os
import platform
import subprocess
import sys
from pathlib import Path

import pytest
import uv

from podling.deploy.model import ProjectError
from tests.podling.deploy.dependencies.python.made_indexes import PASSWORD, installed, origin
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

pytestmark = pytest.mark.ci

WHEELS = Path("/opt/podling-test-python-tools")
"""The wheels of the tools, which .ci/install downloads."""
PROJECT = "[project]\nname='a'\nversion='1'\nrequires-python='>=3.9'\ndependencies=['inner>=1']\n"
FILES = {
    "poetry": (
        "pyproject.toml",
        PROJECT + "[tool.poetry]\npackage-mode=false\n[dependency-groups]\ndev=['linter']\n"
        "[[tool.poetry.source]]\nname='own'\nurl='{plain}'",
    ),
    "pipenv": (
        "Pipfile",
        "[[source]]\nname='own'\nurl='{with_variable}'\nverify_ssl=false\n"
        "[packages]\ninner='>=1'\n[dev-packages]\nlinter='*'",
    ),
    "pdm": (
        "pyproject.toml",
        PROJECT + "[dependency-groups]\ndev=['linter']\n"
        "[[tool.pdm.source]]\nname='own'\nurl='{plain}'\ninclude_packages=['*']",
    ),
}


@pytest.mark.skipif(not WHEELS.is_dir(), reason=f"needs the tools in {WHEELS}")
@pytest.mark.ci(only=["poetry"])
@pytest.mark.parametrize("tool", FILES)
def test_what_a_tool_has_locked_is_installed_from_its_private_index(
    tmp_path, index, monkeypatch, tool
):
    variables = {
        "PIP_FIND_LINKS": str(WHEELS),
        "POETRY_HTTP_BASIC_OWN_USERNAME": "me",
        "POETRY_HTTP_BASIC_OWN_PASSWORD": PASSWORD,
        "WORD": PASSWORD,
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    own = f"[pypi.own]\nurl='{index.url('private')}'\nusername='me'\npassword='{PASSWORD}'"
    write(tmp_path, {"config/pdm/config.toml": f"[pypi]\nurl='{index.url('public')}'\n{own}"})
    for name in ("inner", "linter"):
        index.add("private", name)
        index.add("public", name)
    file, text = FILES[tool]
    text = text.format(plain=index.url("private"), with_variable=index.url("private", "${WORD}"))
    shop = write(tmp_path / "shop", {file: text, "Procfile": f"web: {tool} run inner"})
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "own"], check=True)
    lock = [uv.find_uv_bin(), "tool", "run", "-f", WHEELS, "-p", sys.executable, tool, "lock"]
    active = os.environ | {"VIRTUAL_ENV": str(tmp_path / "own")}
    subprocess.run(lock, cwd=shop, env=active, check=True)
    index.add("private", "inner", "2.0")
    staged = Staged(shop)
    assert installed(staged) == ["inner-1.0"]
    assert origin(staged, "inner") == "private"
    assert staged.files(f".venv/bin/{tool}")
    assert not Staged(write(shop, {"app.py": ""})).has_installed
    assert "linter-1.0" in installed(Staged(write(shop, {"Procfile": "web: linter"})))
    with pytest.raises(ProjectError, match=f"run: {tool} lock"):
        Staged(write(shop, {file: text.replace(">=1", ">=2")}))


@pytest.mark.skipif(not WHEELS.is_dir(), reason=f"needs the tools in {WHEELS}")
def test_poetry_s_packages_are_installed_for_another_patch_of_the_pinned_python(
    tmp_path, index, monkeypatch
):
    monkeypatch.setenv("PIP_FIND_LINKS", str(WHEELS))
    index.add("public", "inner")
    version = platform.python_version()
    settings = (
        f"[tool.poetry]\npackage-mode=false\n[tool.poetry.dependencies]\npython='{version}'\n"
    )
    settings += f"inner='*'\n[[tool.poetry.source]]\nname='own'\nurl='{index.url('public')}'"
    shop = write(tmp_path / "shop", {"pyproject.toml": settings, "Procfile": "web: inner"})
    minor = version.rpartition(".")[0]
    cluster = {"python_versions": {f"python{minor}": f"{minor}.99"}}
    assert installed(Staged(shop, cluster)) == ["inner-1.0"]
