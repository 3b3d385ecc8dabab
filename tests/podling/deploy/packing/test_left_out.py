"""Which files packing leaves out because of ignore files or credentials, and how data is packed."""

import os
import shutil
import subprocess
import venv
from pathlib import Path

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.deploy.packing import ignore_patterns, packing
from podling.deploy.packing.ignored_files import without_ignored
from podling.launcher.mapping import mapping_checks
from tests.podling.deploy.packing.made_projects import (
    files,
    needs_git,
    pack,
    pack_whole,
    plain,
    shop,
    stored,
    write,
)


@pytest.fixture
def layout(tmp_path):
    layout = Layout(tmp_path / "cluster")
    layout.image_store.mkdir(parents=True)
    return layout


def git(folder, script):
    subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True)


@pytest.mark.parametrize(
    ("text", "excluded", "kept"),
    [
        ("*.pem", "a.pem a.pem/b", "x/a.pem a.PEM"),
        ("\ufeff/a/\r\n# b\n ./c/../d ", "a a/x d", "b c x/a"),
        ("**/*.log\n!keep/*.log", "a.log x/y/a.log keep/x/a.log", "keep/a.log"),
        ("*\n!src\nsrc/t?st", "a src/test/a", "src/a"),
        ("a/**/z\nb/**\n**.key", "a/z a/b/c/z b/c x/y.key", "b az"),
        ("[a-c]x\n[^a-c]y\n\\*+", "bx dy *+", "dx by a+"),
    ],
)
def test_dockerignore_patterns_exclude_the_same_paths_as_in_docker(text, excluded, kept):
    rules, paths = ignore_patterns.of_docker(text), f"{excluded} {kept}".split()
    assert [p for p in paths if ignore_patterns.docker_excludes(rules, p)] == excluded.split()


def test_dockerignore_does_not_exclude_environments_negated_patterns_or_included_paths(
    layout, tmp_path
):
    image = shop(project := tmp_path / "shop")
    write(project, {".dockerignore": "*\n!src/*.py", "src/key": "", "dist/a": "", "dist/b": ""})
    include = [Path("dist/a")]
    packed = packing.pack(layout, "shop", image, include, (), ".dockerignore")
    assert files(layout.root, packed) == {"src/shop.py", "dist/a"}
    assert (stored(layout.root, packed).layers[1] / "app/node_modules/tool/run").exists()
    inside = {".", "src", "./src/shop.py", "dist", ".venv/bin/python", "node_modules/tool"}
    parts = [*inside, "src/key", "dist/b", "other", "missing", "..", "node_modules/missing"]
    assert packing.would_pack(project, parts, ".dockerignore", include=include) == inside


@pytest.mark.parametrize("name", [".dockerignore", ".gitignore"])
def test_nothing_is_packed_if_an_ignore_file_cannot_be_applied(layout, tmp_path, name):
    project = write(tmp_path / "shop", {name: "[z-a]", "key": ""})
    with pytest.raises((ValueError, LauncherError), match=f"nothing is packed.*{name}"):
        packing.pack(layout, "shop", plain(project), ignore_file=".dockerignore")
    with pytest.raises(ValueError, match="nothing is packed"):
        packing.would_pack(project, ["key"], ".dockerignore")
    assert not [*layout.image_store.glob("blobs/sha256/*")]


@needs_git
@pytest.mark.also_as_root
@pytest.mark.parametrize("trouble", ["no .git", "no git", "foreign", "settings", "hook"])
def test_gitignore_applies_where_git_cannot_be_asked(tmp_path, monkeypatch, trouble):
    names = ["app.py", "key.pem", "public.pem", "mine"]
    top = write(tmp_path / "shop", {".gitignore": "*.pem", **{f"api/{n}": "" for n in names}})
    git(top, "git init; git add -f api/public.pem")
    settings = "[core]\nexcludesFile = ~/ignore\n"
    if trouble == "settings":
        settings += "[oops"
    write(tmp_path, {".gitconfig": settings, "ignore": "mine"})
    monkeypatch.setenv("HOME", str(tmp_path))
    if trouble == "no .git":
        shutil.rmtree(top / ".git")
    elif trouble == "no git":
        monkeypatch.setenv("PATH", str(tmp_path))
    elif trouble == "foreign":
        git(top, "chown -R 65534 ." if os.geteuid() == 0 else "echo '[oops' >>.git/config")
    elif trouble == "hook":
        monkeypatch.setenv("GIT_DIR", ".")
        monkeypatch.setenv("GIT_WORK_TREE", "/")
    found = packing.would_pack(top / "api", names, top=str(top))
    assert found == ({"app.py"} if trouble.startswith("no ") else {"app.py", "public.pem"})


@needs_git
@pytest.mark.parametrize(
    "text",
    ["*\n!*/\n!*.py", "a/\n!a/b.py", "/a/*\n!/a/c", "**/c/**", "a**y\nc \n\\#x", "[!a]*", "a/**/d"],
)
def test_the_fallback_parser_for_gitignore_agrees_with_git(tmp_path, text):
    names = ["a/b.py", "a/c/d", "a/c/e.py", "b/a", "b/c/d", "c", "any", "#x"]
    write(tmp_path, {".gitignore": text, "b/.gitignore": "!d", **dict.fromkeys(names, "")})
    paths = [tmp_path / name for name in names]
    own = without_ignored(tmp_path, paths)
    git(tmp_path, "git init")
    assert own == without_ignored(tmp_path, paths)


@needs_git
def test_credential_files_are_packed_only_if_included_by_name_or_tracked_and_free_of_secrets(
    layout, tmp_path
):
    own = {".npmrc": "//r/:_authToken=${TOKEN}", ".docker/start.sh": ""}
    tracked = {"a/.npmrc": "//r/:_authToken=abc", ".ssh/key": "", **own}
    project = write(tmp_path / "shop", tracked)
    git(project, "git init; git add .")
    others = ("b/.npmrc", ".docker/config.json", ".kube/config", "c/.config/gh/hosts", "d/.netrc")
    write(project, dict.fromkeys(others, ""))
    packed = pack(layout.root, plain(project), "c", ".kube/config")
    assert files(layout.root, packed) == {*own, ".kube/config"}


def test_packing_a_git_lfs_pointer_instead_of_its_file_gives_a_note(layout, tmp_path):
    pointer = f"version https://git-lfs.github.com/spec/v1\noid sha256:{'0' * 64}\nsize 5\n"
    (note,) = pack(layout.root, plain(write(tmp_path / "shop", {"model": pointer}))).notes
    assert note == "packed Git LFS pointers, not their files (run: git lfs pull): model"


def test_the_only_venv_in_a_project_is_used_by_default_even_if_it_is_not_active(
    tmp_path, monkeypatch
):
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    venv.create(tmp_path / "venv", symlinks=True)
    assert mapping_checks.default_venv(tmp_path) == tmp_path / "venv"
    venv.create(tmp_path / "a/chosen", symlinks=True)
    venv.create(tmp_path / "b/venv", symlinks=True)
    with monkeypatch.context() as changed:
        changed.setenv("VIRTUAL_ENV", str(tmp_path / "a/chosen"))
        assert mapping_checks.default_venv(tmp_path / "b") == tmp_path / "a/chosen"
    venv.create(tmp_path / "env", symlinks=True)
    assert mapping_checks.default_venv(tmp_path) is None
    monkeypatch.setenv("VIRTUAL_ENV", str(tmp_path / "env"))
    assert mapping_checks.default_venv(tmp_path) == tmp_path / "env"


@pytest.mark.skipif(os.geteuid() == 0, reason="root can read every file")
def test_packing_a_data_folder_names_the_file_that_it_cannot_read(layout, tmp_path):
    (write(tmp_path / "data", {"closed": "x"}) / "closed").chmod(0)
    with pytest.raises(OSError, match="data/closed"):
        pack_whole(layout, "data", str(tmp_path / "data"))


def test_a_data_folder_is_packed_with_all_its_files_modes_and_times(layout, tmp_path):
    names = (".env", ".git/a", "node_modules/a", "__pycache__/a", "v/pyvenv.cfg")
    data = write(tmp_path / "data", {".gitignore": "*", **dict.fromkeys(names, "x")})
    (data / "empty").mkdir(0o700)
    (data / "link").symlink_to("/nowhere")
    (data / ".env").chmod(0o640)
    os.utime(data / ".env", (5, 5))

    def facts(top):
        found = {path.relative_to(top): path.lstat() for path in (top, *top.rglob("*"))}
        return {path: (status.st_mode, int(status.st_mtime)) for path, status in found.items()}

    packed = pack_whole(layout, "data", str(data))
    (layer,) = stored(layout.root, packed).layers
    assert facts(layer / "app") == facts(data)
    assert (layer / "app/link").readlink() == Path("/nowhere")
    write(data, {".wh.a": ""})
    with pytest.raises(ValueError, match=r"\.wh\.a cannot be copied"):
        pack_whole(layout, "data", str(data))
    with pytest.raises(ValueError, match="files of the cluster"):
        pack_whole(layout, "data", str(tmp_path))


@pytest.mark.parametrize(
    ("name", "text", "is_packed"),
    [
        ("pip.conf", "index-url = https://me:word@packages.example/", False),
        ("poetry.toml", '[http-basic.a]\npassword = "word"', False),
        ("auth.toml", '[http-basic.a]\npassword = "word"', False),
        ("auth.toml", "password = {length = 8}", True),
        ("pdm.toml", 'password = "word"', False),
        (".yarnrc.yml", "npmAuthToken: word", False),
        (".yarnrc.yml", "npmAuthToken: ${TOKEN}", True),
        ("uv.toml", 'index-url = "https://packages.example/"', True),
    ],
)
def test_an_installer_s_settings_are_left_out_if_they_have_a_login(tmp_path, name, text, is_packed):
    assert bool(packing.would_pack(write(tmp_path, {name: text}), [name])) == is_packed
