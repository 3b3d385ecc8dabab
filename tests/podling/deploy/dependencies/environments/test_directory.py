"""When a deploy installs a project's dependencies, and which existing environments it refuses."""

import json
import socket
import sys
from pathlib import Path

import pytest

from podling.cluster.platforms import Platform
from podling.deploy.dependencies.python.project import PythonProject
from podling.deploy.model import ProjectError
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

OWN = f"python3.{sys.version_info.minor}"
PYTHON = {"Procfile": "web: python app.py"}
NODE = {"Procfile": "web: node app.js"}
NEEDS = {"requirements.txt": "absent"}
LOCK = {"package-lock.json": json.dumps({"packages": {"node_modules/a": {"bin": {"next": ""}}}})}
OF_A_MAC = {"node_modules/events/package.json": '{"os": ["darwin"]}'}
NO_NODE = {"node": ""}


def venv(python=OWN, home="/usr/bin"):
    return {
        ".venv/pyvenv.cfg": f"home = {home}",
        ".venv/bin/python" if home == "/usr/bin" else ".venv/bin/pip": "",
        f".venv/lib/{python}/site-packages/own.py": "",
    }


@pytest.mark.parametrize(
    "files",
    [
        PYTHON | NEEDS | venv(),
        PYTHON | {"requirements.txt": "# nothing\n--no-index"},
        PYTHON | {"pyproject.toml": "[tool.ruff]", ".python-version": "2.7"},
        PYTHON | {"pyproject.toml": "[build-system]\n[project]\nname = 'shop'"},
        PYTHON | LOCK,
        PYTHON | {"package-lock.json": "{"},
        NODE | NEEDS,
        NEEDS | LOCK | {"Procfile": "web: next start", "node_modules/a/index.js": ""},
        NEEDS | {"Procfile": "web: ./run", "run": "#!/usr/bin/env node\n// python\n"},
        NEEDS | {"Procfile": "web: npm start", "package.json": '{"scripts": {"docs": "python"}}'},
        NODE | {"pyproject.toml": "["},
        NODE | LOCK | {"node_modules/a/index.js": ""},
        NODE | {"package-lock.json": '{"packages": {"node_modules/a": {"dev": true}}}'},
        NEEDS | LOCK | {"Procfile": "web: ./server", "server": "\x7fELF"},
        NEEDS | LOCK | {"Procfile": "web: ./run", "run": "#!/bin/sh\n# No python.\nruby a.rb"},
        NEEDS | LOCK | {"compose.yaml": "services: {web: {image: nginx, volumes: ['.:/srv:ro']}}"},
    ],
)
def test_nothing_is_installed_if_no_command_needs_a_missing_dependency(tmp_path, cache, files):
    assert not Staged(write(tmp_path / "shop", files)).has_installed
    assert not cache.exists()


@pytest.mark.parametrize(
    "files",
    [
        NODE,
        {"Procfile": "web: next start"},
        {"Procfile": "web: make run"},
        {"Procfile": "web: python a.py\nworker: ./run.sh", "run.sh": "node b"},
        NODE | {"node_modules/.keep": ""},
        NODE | OF_A_MAC,
    ],
)
def test_npm_packages_are_installed_if_a_command_may_run_node(tmp_path, files):
    root = write(tmp_path / "shop", LOCK | files)
    with pytest.raises(ProjectError, match=r"the cluster has no Node\.js"):
        Staged(root, NO_NODE)


def test_the_options_install_and_no_install_override_the_guess_from_the_commands(tmp_path):
    root = write(tmp_path / "shop", PYTHON | LOCK)
    assert any("--install would do it" in each for each in Staged(root).said)
    with pytest.raises(ProjectError, match=r"the cluster has no Node\.js"):
        Staged(root, NO_NODE, install=True)
    assert not Staged(write(root, NODE | NEEDS), install=False).has_installed


def test_python_requirements_are_installed_if_an_npm_script_runs_python(tmp_path):
    scripts = {"package.json": '{"scripts": {"prestart": "npm run a", "a": "python a"}}'}
    files = NEEDS | scripts | {"Procfile": "web: npm start", ".python-version": "2.7"}
    with pytest.raises(ProjectError, match=r"python2\.7 in \.python-version"):
        Staged(write(tmp_path / "shop", files))


@pytest.mark.parametrize(
    ("files", "why"),
    [
        (PYTHON | NEEDS | venv(home="/Users/me/bin"), "its Python is for macOS"),
        (PYTHON | NEEDS | venv("python3.2"), r"it needs python3\.2, and the cluster has python3"),
        (NODE | LOCK | OF_A_MAC, "its package events is for darwin"),
    ],
)
def test_an_environment_for_another_platform_is_refused_with_the_option_no_install(
    tmp_path, files, why
):
    with pytest.raises(ProjectError, match=f"does not fit the cluster: {why}"):
        Staged(write(tmp_path / "shop", files), install=False)


def test_a_venv_whose_python_is_not_on_the_path_is_packed_for_a_cluster_on_this_machine(tmp_path):
    root = write(tmp_path / "shop", PYTHON | NEEDS | venv("python3.2"))
    assert Staged(root, {"host": socket.gethostname()}).files(".venv/lib/*/*/own.py")


def test_an_environment_for_another_platform_is_left_out_if_no_command_needs_it(tmp_path):
    staged = Staged(write(tmp_path / "a", PYTHON | OF_A_MAC))
    assert not staged.files("node_modules")
    assert any("installed for another system" in each for each in staged.said)
    assert not Staged(write(tmp_path / "b", NODE | venv(home="/Users/me"))).files(".venv")


CLUSTER = Platform(
    "linux/amd64", "", ("python3.14", "pypy3.9", "python3.11"), {"python3.11": "3.11.2"}
)


@pytest.mark.parametrize(
    ("pinned", "wanted", "base", "chosen"),
    [
        ("", "", "", "python3.14"),
        ("# Old.\n3.11.9\n", "", "python:3.14", "python3.11"),
        ("", ">=3.11.1,<3.13", "", "python3.11"),
        ("", "", "python:3.11-slim", "python3.11"),
        ("", "", "python:3.8", "python3.14"),
        ("3.12", "", "", None),
        ("3.11", ">=3.11.3", "", None),
    ],
)
def test_the_python_version_is_the_one_on_the_cluster_that_the_project_s_files_ask_for(
    tmp_path, pinned, wanted, base, chosen
):
    settings = f"[project]\nrequires-python = '{wanted}'"
    project = PythonProject(
        write(tmp_path, {".python-version": pinned, "pyproject.toml": settings})
    )
    if chosen:
        assert project.pythons(CLUSTER, base)[0] == chosen
    else:
        with pytest.raises(ValueError, match=r"but the cluster has 3\.14, 3\.11\.2; install"):
            project.pythons(CLUSTER, base)


@pytest.mark.parametrize(
    ("line", "edited"),
    [
        ("-r more/a.txt", "more/b.txt"),
        ("--constraint=c.txt  # Pins.", "c.txt"),
        ("-f wheels", "wheels/new.whl"),
        ("./lib[fast] ; os_name == 'posix'", "lib/code.py"),
        ("lib @ file:./lib", "lib/code.py"),
        ("a-1-py3-none-any.whl", "a-1-py3-none-any.whl"),
        ("-e .", "setup.py"),
        ("-e .", "src/new/__init__.py"),
    ],
)
def test_the_cache_key_changes_when_a_file_that_the_requirements_refer_to_changes(
    tmp_path, line, edited
):
    write(tmp_path, {"requirements.txt": line, "more/a.txt": "-r b.txt\n-r a.txt", "lib/a": ""})
    first = PythonProject(tmp_path).inputs.key()
    assert PythonProject(write(tmp_path, {"app.py": ""})).inputs.key() == first
    assert PythonProject(write(tmp_path, {edited: "new"})).inputs.key() != first


@pytest.mark.parametrize(("text", "has"), [("Click>=8", True), ("click<8", False), ("-e .", False)])
def test_a_venv_satisfies_a_project_only_if_it_has_the_required_package_versions(
    tmp_path, text, has
):
    project = PythonProject(write(tmp_path, {"requirements.txt": text}))
    assert project.is_satisfied_by(Path(sys.prefix)) == has


def active_for_podling(tmp_path, monkeypatch):
    """Make a small environment the active one, and the one from which Podling runs."""
    files = venv() | {".venv/bin/gunicorn": ""}
    own = write(tmp_path / "podling", files) / ".venv"
    monkeypatch.setenv("VIRTUAL_ENV", str(own))
    monkeypatch.setattr(sys, "prefix", str(own))


def test_podling_s_own_venv_is_not_packed_if_the_project_uses_only_the_standard_library(
    tmp_path, monkeypatch
):
    active_for_podling(tmp_path, monkeypatch)
    files = {
        "app.py": "import os.path, lib\nfrom http import server\n",
        "lib/__init__.py": "from . import pages\nfrom .pages import front\nimport helper\n",
        "lib/helper.py": "",
        "node_modules/gyp/main.py": "import own",
        ".hooks/check.py": "import own",
    }
    assert not Staged(write(tmp_path / "shop", PYTHON | files)).files(".venv")


@pytest.mark.parametrize(
    "files",
    [
        {"app.py": "import os, own"},
        {"app.py": "import lib", "lib/deep/pages.py": "def f():\n    from own.sub import a"},
        {"app.py": "import importlib"},
        {"app.py": "import subprocess"},
        {"app.py": "import os\nos.system('gunicorn')"},
        {"app.py": "__import__('own')"},
        {"app.py": "print 'not for this Python'"},
        {"Procfile": "web: python -m own"},
        {"Procfile": "web: python -m own.server"},
        {"Procfile": "web: gunicorn app:app", "app.py": ""},
        {"Procfile": "web: ./run.sh", "run.sh": "gunicorn app:app", "app.py": ""},
        {"Procfile": "web: ./run", "run": "#!/usr/bin/env python\nimport own", "app.py": ""},
    ],
    ids=str,
)
def test_podlings_own_environment_is_packed_if_the_project_may_use_it(tmp_path, monkeypatch, files):
    active_for_podling(tmp_path, monkeypatch)
    assert Staged(write(tmp_path / "shop", PYTHON | files)).files(".venv/lib/*/*/own.py")
