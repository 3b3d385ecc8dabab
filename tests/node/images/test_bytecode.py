"""Packed modules are compiled once, and their bytecode hides no edit."""

import os
import shutil
import subprocess
import sys

import pytest

from podling.node.images import bytecode
from tests.podling.deploy.packing.made_projects import SITE, pack, plain, shop, stored, write

SUFFIX = f"{sys.implementation.cache_tag}.pyc"


@pytest.fixture
def packed(tmp_path):
    return lambda image: stored(tmp_path / "cluster", pack(tmp_path / "cluster", image)).layers


def imported(folder):
    """Return what importing `word` prints, and whether its bytecode was used."""
    command = [sys.executable, "-SEBvc", "import word"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True)
    return done.stdout.strip(), f"code object from '{folder}/__pycache__/word." in done.stderr


def test_bytecode_is_used_until_a_pod_edits_the_source(tmp_path, packed):
    project = write(tmp_path / "shop", {"a.py": "def (", "word.py": "print('old')"})
    app = packed(plain(project))[0] / "app"
    assert imported(app) == ("old", True)
    copy = shutil.copytree(app, tmp_path / "copy")
    (copy / "word.py").write_text("print('new')")
    shutil.copystat(app / "word.py", copy / "word.py")
    assert imported(copy) == ("new", False)


def test_only_an_edited_module_is_compiled_again(tmp_path, packed):
    project = write(tmp_path / "shop", {"a.py": "", "word.py": "print('old')"})
    write(project, {"b": "x" * (1 << 20), "z.py": ""})  # These are in other bundles than `a.py`.
    old = packed(plain(project))[0] / "app"
    write(project, {"word.py": "print('new')"})
    new = packed(plain(project))[0] / "app"
    assert (imported(old), imported(new)) == (("old", True), ("new", True))
    names = (f"__pycache__/{name}.{SUFFIX}" for name in ("a", "word", "z"))
    assert [(old / name).samefile(new / name) for name in names] == [True, False, True]


def test_a_module_that_an_earlier_layer_has_without_bytecode_gets_it(tmp_path):
    write(tmp_path, {"old/word.py": "", "new/word.py": ""})
    modules = bytecode.Modules("python3")
    modules.share(*(os.fsencode(tmp_path / each / "word.py") for each in ("old", "new")))
    modules.compile()
    assert imported(tmp_path / "new") == ("", True)


def test_the_environment_is_compiled_and_nothing_of_it_runs(tmp_path, packed):
    image = shop(tmp_path / "shop")
    trap = f"open({str(tmp_path / 'ran')!r}, 'w')"
    write(tmp_path / "shop", {"py_compile.py": trap, f".venv/{SITE}/a.pth": f"import os; {trap}"})
    assert (packed(image)[1] / f"app/.venv/{SITE}/__pycache__/shown.{SUFFIX}").exists()
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("python", "is_run"), [("python3.1", True), ("python3.2", False), ("sh", False)]
)
def test_another_version_is_compiled_only_by_its_python_on_path(
    tmp_path, monkeypatch, python, is_run
):
    program = f"#!/bin/sh\n/bin/cat >{tmp_path}/ran\n"
    write(tmp_path, {"bin/python3.1": program, "bin/sh": program, "a.py": ""})
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    modules = bytecode.Modules(python)
    modules.add(os.fsencode(tmp_path / "a.py"))
    modules.compile()
    assert (tmp_path / "ran").exists() == is_run
    assert not (tmp_path / "__pycache__").exists()
