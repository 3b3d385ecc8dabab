"""A deploy installs a project's Node.js packages for the cluster, with the real npm."""

import json
import shutil
import subprocess

import pytest

from podling.cluster import platforms
from podling.deploy.model import ProjectError
from tests.podling.deploy.dependencies.made_packages import tarball
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

pytestmark = [pytest.mark.ci, pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")]

OTHER = {"name": "linux/ppc64le"}


def locked(root, files=None, **manifest):
    write(
        root, {"Procfile": "web: npm start", "package.json": json.dumps(manifest)} | (files or {})
    )
    command = ["npm", "install", "--package-lock-only", "--ignore-scripts", "--no-audit"]
    subprocess.run(command, cwd=root, check=True, capture_output=True)
    return root


def test_npm_installs_for_the_cluster_s_platform_with_install_scripts_only_if_it_matches(tmp_path):
    root = tmp_path / "shop"
    tarball(root / "made.tgz", name="made", scripts={"install": "echo >ran"})
    tarball(root / "power.tgz", name="power", cpu=["ppc64"])
    tarball(root / "linter.tgz", {"run": ""}, name="linter", bin={"lint": "run"})
    locked(
        root,
        {"parts/a/package.json": '{"name": "a", "version": "1.0.0"}'},
        dependencies={"made": "file:made.tgz"},
        optionalDependencies={"power": "file:power.tgz"},
        devDependencies={"linter": "file:linter.tgz"},
        workspaces=["parts/a"],
        scripts={"start": "node app.js", "prepare": "lint"},
    )
    staged = Staged(root)
    assert {each.name for each in staged.files("node_modules/[!.]*")} == {"made", "a"}
    assert staged.files("node_modules/made/ran")
    assert str(staged.files("node_modules/a")[0].readlink()) == "../parts/a"
    assert not (root / "node_modules").exists()
    assert not Staged(root).has_installed

    write(root, {"node_modules/events/package.json": '{"os": ["darwin"]}'})
    write(root, {"Procfile": "web: lint"})
    staged = Staged(root, OTHER)
    installed = {each.name for each in staged.files("node_modules/[!.]*")}
    assert installed == {"made", "a", "power", "linter"}
    assert not staged.files("node_modules/made/ran")
    assert any("the install scripts of made were not run" in each for each in staged.said)


def test_a_native_npm_addon_that_cannot_be_compiled_for_the_cluster_is_refused(tmp_path, cache):
    root = tmp_path / "shop"
    script = "mkdir -p build/Release; cp addon build/Release/a.node"
    files = {"binding.gyp": "", "addon": f"\0node_register_module_v{platforms.own().node_abi}"}
    tarball(root / "addon.tgz", files, name="addon", scripts={"install": script})
    locked(root, dependencies={"addon": "file:addon.tgz"})
    with pytest.raises(ProjectError, match=r"addon must be compiled.*--build"):
        Staged(root, OTHER)
    with pytest.raises(ProjectError, match=r"addon is for another Node\.js than 8\.0.*--build"):
        Staged(root, {"node": "8.0.0", "node_abi": "57"})
    assert not [*cache.glob("[!.]*")]


@pytest.mark.parametrize(
    ("files", "is_installed"),
    [
        ({"Procfile": "web: node app.js"}, False),
        ({"Procfile": "web: lint app.js"}, True),
        ({"Procfile": "web: node -r linter/register app.js"}, True),
        ({"Procfile": "web: node app.js", ".env": "NODE_ENV=development"}, True),
    ],
)
def test_without_a_lock_the_commands_decide_on_development_packages(tmp_path, files, is_installed):
    root = tmp_path / "shop"
    tarball(root / "linter.tgz", {"run": ""}, name="linter", bin={"lint": "run"})
    manifest = json.dumps({"devDependencies": {"linter": "file:linter.tgz"}})
    staged = Staged(write(root, files | {"package.json": manifest}))
    assert bool(staged.files("node_modules/linter")) == is_installed
    assert any("nothing is locked" in each for each in staged.said) == is_installed


def test_another_node_js_than_the_project_allows_is_refused(tmp_path):
    root = tmp_path / "shop"
    tarball(root / "made.tgz", name="made")
    locked(root, dependencies={"made": "file:made.tgz"}, engines={"node": "20.x || 22.x"})
    assert Staged(root, {"node": "22.1.0"}).files("node_modules/made")
    with pytest.raises(ProjectError, match=r"20\.x \|\| 22\.x.*the cluster has 24\.1\.0.*--build"):
        Staged(root, {"node": "24.1.0"})
