"""A deploy installs a project's Python packages for the cluster, with the real uv."""

import shutil
import subprocess
import sys

import pytest
import uv

from podling.deploy.model import ProjectError
from tests.podling.deploy.dependencies.made_packages import MACH_O, package, wheel
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

pytestmark = pytest.mark.ci

ARM = {"name": "linux/arm64", "libc": "glibc 2.29", "pythons": ("python3.9",)}
LOCAL = "--no-index\n--find-links wheels\n"
SITE = ".venv/lib/*/site-packages"


@pytest.fixture
def shop(tmp_path):
    root = write(tmp_path / "shop", {"Procfile": "web: serve", ".gitignore": "wheels\n"})
    wheel(root / "wheels", "serve")
    return root


def listing(root):
    return {each: each.stat().st_mtime_ns for each in (root, *root.rglob("*"))}


def test_wheels_are_chosen_for_the_clusters_cpu_c_library_and_python(shop):
    fitting = "cp39-cp39-manylinux_2_28_aarch64"
    others = "cp39-cp39-manylinux_2_31_aarch64", "cp314-cp314-manylinux_2_28_x86_64"
    for tag in (fitting, *others):
        wheel(shop / "wheels", "fast", tag)
    write(shop, {"requirements.txt": f"{LOCAL}fast\nmissing; python_version > '3.9'"})
    before = listing(shop)
    staged = Staged(shop, ARM)
    [module] = staged.files(".venv/lib/python3.9/site-packages/fast.py")
    assert fitting in module.read_text()
    [program] = staged.files(".venv/bin/fast")
    assert program.read_text().startswith("#!/usr/bin/env python\n")
    assert listing(shop) == before
    assert not any("note" in each and "environments" in each for each in staged.said)


def test_python_packages_are_installed_again_only_when_a_requirements_file_changes(shop, cache):
    write(shop, {"requirements.txt": f"{LOCAL}-r more/base.txt", "more/base.txt": "serve"})
    first = Staged(shop)
    assert first.has_installed
    shutil.rmtree(cache)
    assert Staged(shop).name == first.name
    write(shop, {"app.py": "edited"})
    assert not Staged(shop).has_installed
    wheel(shop / "wheels", "other")
    write(shop, {"more/base.txt": "other"})
    assert [each.name for each in Staged(shop).files(f"{SITE}/*.py")].count("other.py") == 1
    assert Staged(shop, ARM).has_installed


def test_uv_lock_is_installed_with_its_pinned_versions_and_without_dev_dependencies(shop):
    wheel(shop / "wheels", "linter")
    more = """dependencies = ["serve"]
requires-python = ">=3.9"
[dependency-groups]
dev = ["linter"]
[tool.uv]
no-index = true
find-links = ["wheels"]"""
    write(shop, package("shop", more=more) | {"src/shop/__init__.py": ""})
    lock = [uv.find_uv_bin(), "lock", "--quiet", "--python", sys.executable]
    subprocess.run(lock, cwd=shop, check=True)
    wheel(shop / "wheels", "serve", version="2.0")
    before = listing(shop)
    staged = Staged(shop, ARM)
    installed = sorted(each.name for each in staged.files(f"{SITE}/*.dist-info"))
    assert installed == ["serve-1.0.dist-info", "shop-1.0.dist-info"]
    assert staged.image().config.environment == {"UV_NO_SYNC": "1"}
    assert staged.files(f"{SITE}/shop.pth")[0].read_text() == "../../../../src"
    assert listing(shop) == before
    write(shop, package("shop", more=more.replace('["serve"]', '["serve", "new"]')))
    with pytest.raises(ProjectError, match=r"uv\.lock lacks new; run: uv lock"):
        Staged(shop)


@pytest.mark.parametrize("files", [{}, {"requirements.txt": "-e ."}])
def test_a_project_that_is_a_package_is_installed_as_editable_from_its_packed_sources(shop, files):
    write(shop, package("shop") | files | {"src/shop/__init__.py": ""})
    staged = Staged(shop)
    assert staged.files(".venv/bin/shop")
    assert staged.files(f"{SITE}/shop.pth")[0].read_text() == "../../../../src"
    assert not (shop / "shop.egg-info").exists()
    write(shop, {"src/shop/__init__.py": "edited"})
    assert not Staged(shop).has_installed


def test_a_local_package_outside_the_project_is_reinstalled_after_an_edit(shop):
    write(shop.parent / "lib", package("lib", files={"lib.py": "one"}))
    write(shop, {"requirements.txt": "-e ../lib"})
    assert Staged(shop).files(f"{SITE}/lib.py")[0].read_text() == "one"
    write(shop.parent / "lib", package("lib", files={"lib.py": "two"}))
    assert Staged(shop).files(f"{SITE}/lib.py")[0].read_text() == "two"


def test_a_project_is_refused_if_installing_it_generates_a_file_that_would_not_be_packed(shop):
    write(shop, package("shop", writes="src/fast.so") | {"src/shop.py": ""})
    with pytest.raises(ProjectError, match=r"writes src/fast\.so, which the folder lacks"):
        Staged(shop)


@pytest.mark.parametrize("tag", ["py3-none-macosx_11_0_arm64", "py3-none-linux_aarch64"])
def test_a_package_compiled_for_another_platform_than_the_cluster_s_is_refused(shop, cache, tag):
    write(shop / "fast", package("fast", tag, {"fast.so": MACH_O}))
    write(shop, {"requirements.txt": "./fast"})
    with pytest.raises(ProjectError, match="--build"):
        Staged(shop, ARM)
    assert not [*cache.glob("[!.]*")]


def test_a_failed_install_shows_the_output_of_uv_without_caching_anything(shop, cache):
    write(shop, {"requirements.txt": f"{LOCAL}absent"})
    said = []
    with pytest.raises(ProjectError, match=r"uv cannot install.*output above"):
        Staged(shop, said=said)
    assert any(each.startswith("  | ") and "absent" in each for each in said)
    assert not [*cache.glob("[!.]*")]


def test_a_venv_made_on_macos_is_replaced_by_a_newly_installed_one(shop):
    old = {".venv/pyvenv.cfg": "home = /opt/homebrew/bin", ".venv/bin/of_the_mac": ""}
    write(shop, old | {"requirements.txt": f"{LOCAL}serve"})
    staged = Staged(shop)
    assert staged.files(".venv/bin/serve")
    assert not staged.files(".venv/bin/of_the_mac")
    assert any("its Python is for macOS" in each for each in staged.said)


def test_podlings_own_active_environment_is_replaced_if_it_lacks_a_package(shop, monkeypatch):
    monkeypatch.setenv("VIRTUAL_ENV", sys.prefix)
    assert Staged(write(shop, {"requirements.txt": f"{LOCAL}serve"})).files(".venv/bin/serve")


def test_the_cache_of_environments_is_not_packed_if_it_lies_in_the_project_folder(
    shop, monkeypatch
):
    monkeypatch.setenv("XDG_CACHE_HOME", str(shop / "caches"))
    write(shop, {"requirements.txt": f"{LOCAL}serve"})
    Staged(shop, ARM)
    staged = Staged(shop)
    assert len(staged.files("**/serve.py")) == 1
    assert not staged.files("**/environments/.lock")
