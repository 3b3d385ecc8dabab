"""When two folders count as the same origin of a project, tested with real git repositories."""

import subprocess

import pytest

from podling.deploy.reading.checkout import Checkout
from podling.deploy.releases import origins


def git(folder, *words):
    identity = "-c", "user.name=a", "-c", "user.email=a@example.com"
    subprocess.run(["git", *identity, "-C", folder, *words], check=True, capture_output=True)


def commit(folder, text):
    for each in ("docker", "other"):
        (folder / each).mkdir(parents=True, exist_ok=True)
        (folder / each / "Procfile").write_text(text)
    git(folder, "init")
    git(folder, "add", ".")
    git(folder, "commit", "-m", text)
    return folder


def is_same(old, new):
    old, new = Checkout(old), Checkout(new)
    pair = old.origin("Procfile"), new.origin("Procfile")
    return origins.is_same_place(*pair, has_old_commit=new.has(old.commit))


def test_only_the_same_subfolder_in_clones_of_one_repository_counts_as_the_same_origin(tmp_path):
    blog, wiki = commit(tmp_path / "blog", "a"), commit(tmp_path / "wiki", "b")
    git(tmp_path, "clone", blog, "stale")
    git(tmp_path, "clone", "stale", "staler")
    commit(commit(blog, "c"), "d")
    git(tmp_path, "clone", "--depth=1", f"file://{blog}", "shallow")
    commit(blog, "e")
    for each in ("blog", "stale", "staler", "shallow"):
        assert is_same(blog / "docker", tmp_path / each / "docker")
    assert not is_same(blog / "docker", wiki / "docker")
    assert not is_same(blog / "docker", blog / "other")


def test_two_repositories_cloned_from_one_template_with_different_remotes_are_two_origins(tmp_path):
    template = commit(tmp_path / "template", "a")
    for name in ("blog", "wiki"):
        git(tmp_path, "clone", template, name)
        git(commit(tmp_path / name, name), "remote", "set-url", "origin", f"git@example.com:{name}")
    assert not is_same(tmp_path / "blog", tmp_path / "wiki")
    git(tmp_path / "wiki", "fetch", tmp_path / "blog")
    assert is_same(tmp_path / "blog", tmp_path / "wiki")


def test_folders_outside_git_are_the_same_origin_only_if_their_paths_are_equal(tmp_path):
    (tmp_path / "a").mkdir()
    assert is_same(tmp_path, tmp_path) and not is_same(tmp_path, tmp_path / "a")


def test_a_folder_is_modified_only_if_it_has_uncommitted_changes_itself(tmp_path):
    assert not Checkout(commit(tmp_path / "a", "a")).is_modified()
    (tmp_path / "a/docker/new").touch()
    assert [Checkout(tmp_path / "a" / it).is_modified() for it in ("docker", "other")] == [
        True,
        False,
    ]


@pytest.mark.parametrize(
    "url",
    [
        "https://example.com/ann/shop",
        "https://ann:hu@s/h@example.com:8443/Ann/shop.git/",
        "https://example.com/ann/shop.git?token=hush",
        "git@example.com:ann/shop.git",
        "ssh://git@example.com:22/ann/shop",
    ],
)
def test_all_urls_of_a_git_remote_give_the_same_name_without_credentials(url):
    assert origins.remote_name(url) == "example.com/ann/shop"
