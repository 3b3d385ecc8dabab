"""A deploy fetches the real Yarn or pnpm from a private registry, and installs with it."""

import json
import os
import shutil
import subprocess
import tarfile
import threading
from pathlib import Path

import pytest

from podling.deploy.model import ProjectError
from podling.node.runtime.packed_label import PROGRAMS
from tests.podling.deploy.dependencies.made_packages import tarball
from tests.podling.deploy.dependencies.node.registries import TOKEN, Registry
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

MANAGERS = Path("/opt/podling-test-package-managers")
TOOLS = {
    "yarn-1": ("yarn", "bin/yarn.js"),
    "yarnpkg-cli-dist-4": ("yarn", "bin/yarn.js"),
    "pnpm-10": ("pnpm", "bin/pnpm.cjs"),
}
pytestmark = [
    pytest.mark.ci,
    pytest.mark.skipif(not (shutil.which("npm") and MANAGERS.is_dir()), reason="needs .ci/install"),
]


@pytest.fixture
def registry(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(write(tmp_path / "home", {".keep": ""})))
    for name in ("npm_config_offline", "npm_config_registry"):
        monkeypatch.delenv(name)
    with Registry() as server:
        tarball(tmp_path / "made.tgz", {"index.js": ""}, name="made", scripts={"install": "true"})
        program = {"run": "#!/usr/bin/env node\nrequire('fs').writeFileSync('built.js', '')"}
        tarball(tmp_path / "builder.tgz", program, name="builder", bin={"bundle-it": "run"})
        for each in (*MANAGERS.iterdir(), *tmp_path.glob("*.tgz")):
            server.publish(each)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.fixture(params=TOOLS)
def shop(request, tmp_path, registry):
    """Return a locked workspace whose settings have a token, and the name of its tool."""
    name, script = TOOLS[request.param]
    api = {"name": "api", "version": "1.0.0", "scripts": {"start": "node .", "prepare": "false"}}
    manifest = {
        "private": True,
        "workspaces": ["parts/*"],
        "scripts": {"start": "node built.js && node parts/api", "build": "bundle-it"},
        "devDependencies": {"builder": "1.0.0"},
    }
    of_yarn = {
        "npmRegistryServer": registry.url,
        "npmAuthToken": TOKEN,
        "npmAlwaysAuth": True,
        "unsafeHttpWhitelist": ["127.0.0.1"],
    }
    login = f"//{registry.address}/:_authToken={TOKEN}\nalways-auth=true\nignore-scripts=true\n"
    files = {
        "Procfile": f"web: {name} start",
        "package.json": json.dumps(manifest),
        "pnpm-workspace.yaml": "packages: [parts/*]",
        ".npmrc": f"registry={registry.url}\n{login}",
        ".yarnrc": "ignore-scripts true",
        ".yarnrc.yml": json.dumps(of_yarn),
        "parts/api/package.json": json.dumps(api | {"dependencies": {"made": "1.0.0"}}),
        "parts/api/index.js": "require('made'); console.log('serving')",
        "parts/api/Procfile": "web: node index.js",
    }
    root = write(tmp_path / "shop", files)
    with tarfile.open(next(MANAGERS.glob(f"{request.param}.*"))) as archive:
        archive.extractall(tmp_path / "tool", filter="data")
    command = ["node", next((tmp_path / "tool").glob(f"*/{script}")), "install"]
    command += {"yarnpkg-cli-dist-4": ["--no-immutable"]}.get(request.param, [])
    subprocess.run(command, cwd=root, check=True, capture_output=True)
    for each in [*root.glob("node_modules"), *root.glob("parts/*/node_modules")]:
        shutil.rmtree(each)
    return root, name


def run(staged, folder, command):
    """Run a command in the files of an image, with the PATH that a pod has."""
    for layer in staged.image().layers:
        shutil.copytree(layer / "app", folder, symlinks=True, dirs_exist_ok=True)
    files = (each for each in folder.rglob("*") if each.is_file())
    assert not [each for each in files if TOKEN.encode() in each.read_bytes()]
    path = ":".join([*(f"{folder}/{each}" for each in PROGRAMS.values()), os.environ["PATH"]])
    variables = {"PATH": path, "HOME": os.environ["HOME"]}
    return subprocess.check_output(["sh", "-c", command], cwd=folder, env=variables, text=True)


def test_a_workspace_is_installed_built_and_started_with_its_own_tool(tmp_path, shop, registry):
    root, name = shop
    staged = Staged(root)
    assert not staged.files("node_modules/builder")
    registry.requests.clear()
    assert "serving" in run(staged, tmp_path / "pod", f"{name} start")

    again = Staged(write(root, {"parts/api/index.js": ""}))
    assert not again.has_installed
    assert not registry.requests
    assert any("the install scripts of made were not run" in each for each in again.said)

    manifest = root / "parts/api/package.json"
    manifest.write_text(manifest.read_text().replace('"made": "1.0.0"', '"made": "^1"'))
    with pytest.raises(ProjectError, match=f"does not match.*update it with: {name} install"):
        Staged(root)


@pytest.mark.ci(only=["yarn-1"])
def test_a_member_runs_alone_and_gets_the_same_image_from_each_installation(tmp_path, shop, cache):
    staged = Staged(shop[0] / "parts/api")
    assert "serving" in run(staged, tmp_path / "pod", "node index.js")
    shutil.rmtree(cache)
    assert Staged(shop[0] / "parts/api").name == staged.name
