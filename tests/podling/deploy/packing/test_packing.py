"""What `podling image pack` stores, leaves out and refuses."""

import os
import shutil
import subprocess
from functools import partial
from pathlib import Path

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.deploy.packing import packed_layers, packing
from podling.node.images.image_store import ImageStore
from podling.node.images.mapped_images import MappedImage
from tests.podling.deploy.packing.made_projects import (
    SITE,
    files,
    needs_git,
    pack,
    plain,
    shop,
    stored,
    write,
)
from tests.waiting import eventually


@pytest.fixture
def project(tmp_path):
    return write(tmp_path / "shop", {"main.py": "print()"})


@pytest.fixture
def cluster(tmp_path):
    return tmp_path / "cluster"


def test_a_packed_image_s_name_depends_on_the_content_but_not_on_mtimes_or_the_directory(
    cluster, tmp_path
):
    first, second = shop(tmp_path / "a"), shop(tmp_path / "else where/b")
    os.utime(tmp_path / "a/src/shop.py", (5, 5))
    write(tmp_path / "a", {"src/__pycache__/a.pyc": "", f".venv/{SITE}/__pycache__/a.pyc": ""})
    packed = pack(cluster, first)
    assert packed == pack(cluster, second)
    assert packed.name == f"packed.podling.internal/shop@{stored(cluster, packed).manifest.digest}"
    assert stored(cluster, packed).pinned


def test_editing_code_or_dependencies_changes_only_the_layer_that_has_them(cluster, project):
    image = shop(project)
    before = stored(cluster, pack(cluster, image)).config.diff_ids
    write(project, {"src/shop.py": "WORD = 'new'\n"})
    edited = stored(cluster, pack(cluster, image)).config.diff_ids
    write(project, {"node_modules/tool/run": "#!/bin/sh\necho TOOL\n"})
    installed = stored(cluster, pack(cluster, image)).config.diff_ids
    assert (before[0] == edited[0], before[1] == edited[1]) == (True, False)
    assert (edited[0] == installed[0], edited[1] == installed[1]) == (False, True)


def test_the_packing_cache_of_an_image_is_deleted_with_that_image(cluster, project):
    image, store = plain(project), ImageStore(Layout(cluster).image_store)
    notes = store.folder / "packing"
    eventually(
        lambda: pack(cluster, image) and "sha256" in next(notes.iterdir()).read_text(),
        30,
        lambda: "a memo",
    )
    (note,) = notes.iterdir()
    shutil.copy(note, notes / f".{note.name}.killed.new")
    with store.fetching():  # A pack may be writing that file.
        store.sweep(0)
    assert len([*notes.iterdir()]) == 2
    store.sweep(0)
    assert [*notes.iterdir()] == [note]
    store.remove(*store.images())
    assert not [*notes.iterdir()]


@needs_git
@pytest.mark.parametrize("is_repository", [False, True])
def test_files_that_git_ignores_are_packed_only_if_they_are_explicitly_included(
    cluster, project, is_repository
):
    ignored = {"bin/api": "#!", "bin/other": "", "dist/a/b": "", "src/a.log": ""}
    write(project, {".gitignore": "bin\ndist/\n*.log\n", **ignored})
    if is_repository:
        subprocess.run(["git", "init", "-q", project], check=True)
    image = plain(project, f"{project}/bin/api")
    with pytest.raises(LauncherError, match="try: --include bin/api"):
        pack(cluster, image)
    packed = pack(cluster, image, "bin/api", "dist")
    assert files(cluster, packed) == {".gitignore", "main.py", "bin/api", "dist/a/b"}
    assert "left out what git ignores (add it with --include): bin/other, src/a.log" in packed.notes


def test_secrets_special_files_and_links_out_of_the_project_are_never_packed(project, tmp_path):
    secrets = (".env", "a/.env.local", ".git/config", "a/.ssh/key")
    write(project, dict.fromkeys((*secrets, ".env.example", ".wh.a", "old/pyvenv.cfg"), ""))
    write(tmp_path, {"outside/file": ""})
    os.mkfifo(project / "pipe")
    (project / "out\x1b").symlink_to("../outside")
    (project / "through").symlink_to("out\x1b/file")
    (project / "a/in").symlink_to(project / "main.py")
    cluster = project / "cluster"
    Layout(cluster).create()
    write(cluster, {"pki/key": ""})
    packed = pack(cluster, plain(project), ".env", "cluster")
    assert files(cluster, packed) == {"main.py", ".env.example", "a/in"}
    assert (stored(cluster, packed).layers[0] / "app/a/in").readlink() == Path("../main.py")
    assert set(packed.notes) == {
        "left out what may hold secrets: .env, .git, cluster and more",
        "left out other virtual environments (activate one to use it, unless there is a .venv): "
        "old",
        "left out what may hold credentials (add it with --include): a/.ssh",
        "left out names that an image cannot hold: .wh.a",
        "left out links that leave the project: out\\x1b, through",
        "left out sockets, pipes and devices: pipe",
    }


def test_local_paths_in_the_command_and_variables_become_paths_in_the_image(
    cluster, project, tmp_path
):
    venv = shop(project, tmp_path / "env").venv
    write(tmp_path, {f"env/{SITE}/library.pth": str(tmp_path)})
    words = f"{venv}/bin/show", f"--file={project}/main.py", f"{project}ping"
    packed = pack(cluster, plain(project, *words, venv=venv, env={"P": f"/usr:{project}"}))
    config = stored(cluster, packed).config
    assert config.entrypoint == ("/app/.venv/bin/show", "--file=/app/main.py", f"{project}ping")
    assert config.environment == {"P": "/usr:/app"}
    assert f"the virtual environment refers to {tmp_path}, which is not packed" in packed.notes


def test_image_pack_stores_nothing_for_a_bad_name_path_or_environment(cluster, project):
    for name in ("Shop", "shop:1", "", "a" * 201):
        with pytest.raises(ValueError, match="cannot name a packed project"):
            packing.pack(Layout(cluster), name, plain(project))
    with pytest.raises(ValueError, match="only a project"):
        pack(cluster, MappedImage(["true"]))
    for path in ("..", "missing"):
        with pytest.raises(ValueError, match="cannot be included"):
            pack(cluster, plain(project), path)
    write(project, {"conda/bin/python": "", "node_modules/huge": ""})
    with pytest.raises(LauncherError, match="not a virtual environment of one Python"):
        pack(cluster, plain(project, venv=f"{project}/conda"))
    os.truncate(project / "node_modules/huge", packed_layers.MAX_BYTES + 1)
    with pytest.raises(LauncherError, match=r"the environment exceeds the limit of 2 GiB.*huge"):
        pack(cluster, plain(project))
    assert not [*Layout(cluster).image_store.glob("blobs/sha256/*")]


@pytest.mark.parametrize("relocate", [shutil.move, partial(shutil.copytree, symlinks=True)])
def test_the_scripts_of_a_moved_or_copied_venv_are_rewritten_to_use_the_packed_python(
    cluster, tmp_path, relocate
):
    shop(tmp_path / "former")
    project = relocate(tmp_path / "former", tmp_path / "shop")
    system = "#!/usr/bin/python3\n"
    write(project, {".venv/bin/system": system})
    packed = pack(cluster, plain(project, venv=f"{project}/.venv"))
    scripts = stored(cluster, packed).layers[1] / "app/.venv/bin"
    for name in ("show", "long"):
        assert (scripts / name).read_text().startswith("#!/usr/bin/env python\n")
    assert (scripts / "system").read_text() == system
