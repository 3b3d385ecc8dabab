"""A requirements.txt is installed as pip would, with the real uv."""

import subprocess

import pytest

from podling.deploy.model import ProjectError
from tests.podling.deploy.dependencies.made_packages import package
from tests.podling.deploy.dependencies.python.made_indexes import PASSWORD, installed, origin
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

pytestmark = pytest.mark.ci


@pytest.fixture
def shop(tmp_path, index):
    index.add("private", "inner")
    index.add("public", "inner", "9.0")
    return write(tmp_path / "shop", {"Procfile": "web: inner", "requirements.txt": "inner"})


@pytest.mark.parametrize("option", ["index-url", "extra-index-url"])
def test_a_private_index_in_pip_conf_beats_a_public_namesake(shop, index, option):
    assert origin(Staged(shop), "inner") == "public"
    settings = f"[global]\n{option} = {index.url('private', PASSWORD)}"
    write(shop.parent, {"config/pip/pip.conf": settings})
    assert origin(Staged(shop), "inner") == "private"


def test_a_wrong_password_is_not_printed_and_lets_no_namesake_in(shop, index, monkeypatch):
    monkeypatch.setenv("PIP_EXTRA_INDEX_URL", index.url("private", "mistaken"))
    said = []
    with pytest.raises(ProjectError, match="Give the credentials"):
        Staged(shop, said=said)
    assert "mistaken" not in str(said)


def test_a_version_that_only_the_second_index_has_is_found(shop, index):
    text = f"--extra-index-url {index.url('private', PASSWORD)}\ninner==9.0"
    assert installed(Staged(write(shop, {"requirements.txt": text}))) == ["inner-9.0"]


def test_pip_s_constraints_apply(shop, index, monkeypatch):
    index.add("public", "inner", "2.0")
    monkeypatch.setenv("PIP_CONSTRAINT", str(write(shop.parent, {"pins": "inner<3"}) / "pins"))
    assert installed(Staged(shop)) == ["inner-2.0"]


def test_the_password_in_a_package_s_url_is_not_packed(shop, index, monkeypatch):
    monkeypatch.setenv("WORD", PASSWORD)
    url = f"{index.url('private', '${WORD}')}/inner/inner-1.0-py3-none-any.whl?key=${{WORD}}"
    staged = Staged(write(shop, {"requirements.txt": f"inner @ {url}"}))
    assert origin(staged, "inner") == "private"
    files = [each for each in staged.files("**/*") if each.is_file()]
    assert not [each for each in files if PASSWORD.encode() in each.read_bytes()]


@pytest.mark.parametrize("encoding", ["utf-16", "utf-32", "utf-8-sig"])
def test_requirements_with_a_byte_order_mark_are_read(shop, encoding):
    (shop / "requirements.txt").write_text("inner\r\n", encoding)
    assert installed(Staged(shop)) == ["inner-9.0"]


def test_an_undecodable_file_is_named(shop):
    (write(shop, {"requirements.txt": "-r more.txt"}) / "more.txt").write_bytes(b"caf\xe9")
    with pytest.raises(ProjectError, match=r"more\.txt is not UTF-8"):
        Staged(shop)


def test_an_editable_repository_is_installed(shop):
    repository = write(shop.parent / "lib", package("lib"))
    commit = "git init -q; git add .; git -c user.name=a -c user.email=a@b commit -qm first"
    subprocess.run(["sh", "-ec", commit], cwd=repository, check=True)
    write(shop, {"requirements.txt": f"-e git+file://{repository}#egg=lib"})
    assert installed(Staged(shop)) == ["lib-1.0"]


def test_the_project_s_own_package_is_installed_too(shop):
    staged = Staged(write(shop, package("shop") | {"src/shop/__init__.py": ""}))
    assert installed(staged) == ["inner-9.0", "shop-1.0"]
    assert not Staged(write(shop, {"src/shop/__init__.py": "edited"})).has_installed


def test_another_allowed_python_is_used_if_the_first_has_no_wheel(shop, index):
    index.add("public", "old", tag="cp39-cp39-manylinux_2_17_x86_64")
    cluster = {"name": "linux/amd64", "pythons": ("python3.14", "python3.8", "python3.9")}
    staged = Staged(write(shop, {"requirements.txt": "old"}), cluster)
    assert staged.files(".venv/lib/python3.9/site-packages/old.py")
    assert any(each.startswith("note: using python3.9") for each in staged.said)


def test_a_failed_build_with_long_output_is_tried_for_the_next_python(shop):
    write(shop / "old", package("old") | {"backend.py": "raise SystemExit('error: no\\n' * 50)"})
    said, cluster = [], {"pythons": ("python3.14", "python3.9")}
    with pytest.raises(ProjectError, match="Choose a version that has a wheel"):
        Staged(write(shop, {"requirements.txt": "./old"}), cluster, said)
    assert any("trying python3.9" in each for each in said)


def test_a_note_names_a_lock_that_is_not_used(shop):
    said = Staged(write(shop, {"poetry.lock": ""})).said
    assert "note: poetry.lock is not used, because requirements.txt comes first" in said
