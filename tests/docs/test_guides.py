"""The guides, word for word, against real clusters. `tests/machines` runs the one on machines."""

import os
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from tests import abilities
from tests.docs import small_curl
from tests.docs.guide_runner import Reader
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

GUIDES = Path(__file__).parents[2] / "docs/guide"
PATH = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))


@pytest.fixture
def newcomer(tmp_path):
    """A reader with an empty home directory, where the guides put their cluster."""
    own = ("KUBE", "PODLING_DIR", "PYTEST_", "HELM_", "XDG_CONFIG", "XDG_DATA")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(own)}
    # The real cache records which networks the clusters of other tests have taken.
    cache = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    changed = {"HOME": str(tmp_path), "PATH": PATH, "XDG_CACHE_HOME": cache, "no_proxy": "*"}
    if not shutil.which("curl", path=PATH):
        changed["PATH"] += os.pathsep + str(install_small_curl(tmp_path / ".bin"))
    yield Reader(tmp_path, inherited | changed)
    for cluster in tmp_path.glob(".podling*"):
        Shell(cluster)("down", "--purge")


@pytest.fixture
def reader(newcomer):
    """A reader who has run `scripts/up`, so that the default cluster runs the guestbook."""
    newcomer.run_scripts_up()
    return newcomer


def install_small_curl(folder):
    folder.mkdir()
    command = shlex.join((sys.executable, "-I", small_curl.__file__))
    (folder / "curl").write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    (folder / "curl").chmod(0o755)
    return folder


def guide(name, section=""):
    text = (GUIDES / f"{name}.md").read_text()
    return text.split(f"\n## {section}\n")[1].split("\n## ")[0] if section else text


def needs(program, source):
    reason = f"`{program}` is neither on the PATH nor in .venv/bin; install {source}"
    return pytest.mark.skipif(shutil.which(program, path=PATH) is None, reason=reason)


@pytest.mark.first_tier
@pytest.mark.timeout(400)
def test_getting_started(reader):
    reader.copy_example("greeter")
    reader.follow(guide("getting-started"))


@pytest.mark.release
@pytest.mark.timeout(400)
def test_the_readme_s_folder_is_deployed_edited_broken_and_rolled_back(reader):
    reader.copy_example("greeter")
    reader.follow(guide("../../README", "Deploy a folder"))


@pytest.mark.ci
@needs("helm", "Helm 3 or 4, for example conda-forge's package kubernetes-helm")
def test_a_helm_release_is_installed_upgraded_rolled_back_and_removed(reader):
    reader.follow(guide("helm-and-operators", "Install a chart"))


@pytest.mark.ci
@abilities.needs(abilities.PRIVATE_MOUNTS)
def test_monitoring(reader, tmp_path):
    text = guide("monitoring")
    if os.access("/var/lib", os.W_OK):  # Root would leave the directory on the machine.
        text = text.replace("/var/lib/shipper", str(tmp_path / "shipper"))
    reader.follow(text)


@pytest.mark.ci_root
def test_grpc(reader):
    reader.follow(guide("grpc"))


@pytest.mark.release
def test_an_operator_runs_as_a_deployment(reader):
    reader.follow(guide("helm-and-operators", "Run an operator in the cluster"))


@pytest.mark.ci_root
def test_testing_an_operator(reader):
    reader.follow(guide("testing"))


@pytest.mark.release
@needs("helm", "Helm 3 or 4, for example conda-forge's package kubernetes-helm")
def test_previewing_a_change(reader):
    reader.follow(guide("preview"))


@pytest.mark.release
@pytest.mark.timeout(600)
def test_exploring(newcomer, tmp_path):
    shutil.copytree(GUIDES.parents[1] / "examples/buggy-operator", tmp_path, dirs_exist_ok=True)
    newcomer.follow(guide("explore"))  # It uses only clusters of its own.


@pytest.mark.release
@needs("helm", "Helm 3 or 4, for example conda-forge's package kubernetes-helm")
def test_chaos(reader):
    reader.follow(guide("chaos"))


@pytest.mark.first_tier
@pytest.mark.timeout(400)
def test_the_readme_s_service_survives_the_loss_of_a_node_and_the_leader(reader, tmp_path):
    (tmp_path / "examples").symlink_to(GUIDES.parents[1] / "examples")
    reader.follow(guide("../../README", "Keep a service running"), repeat_queries=False)

    podling = Shell(tmp_path / ".podling")

    def nodes():
        get = "kubectl", "get", "pods", "-l", "app=hello"
        return podling(*get, "-o", "jsonpath={..spec.nodeName}").split()

    eventually(
        lambda: len(used := nodes()) == 3 and len(set(used)) < 3,
        60,
        lambda: f"three pods on the remaining nodes, now on {nodes()}",
    )
    podling("up")


@pytest.mark.release
@needs("redis-server", "Redis")
def test_the_readme_s_redis_loses_data_unless_it_is_recreated(newcomer, tmp_path):
    (tmp_path / "examples").mkdir()
    example = Path(
        shutil.copy(GUIDES.parents[1] / "examples/lossy-redis.yaml", tmp_path / "examples")
    )
    section = guide("../../README", "Break an application")
    # Behind a proxy that refuses connections, the stand-in runs in place of the image.
    up = "https_proxy=http://127.0.0.1:1 no_proxy= NO_PROXY= podling up"
    newcomer.follow(f"```console\n$ {up}\n```\n")
    newcomer.run_scripts_up()
    newcomer.follow(section)

    example.write_text(example.read_text().replace("RollingUpdate", "Recreate"))
    commands = section.partition("\nFinding 1:")[0]
    newcomer.follow(f"{commands} --ignore recreate\nNo findings. ... Lost values: 0 of ...\n```")


@pytest.mark.release
def test_fault_injection(reader):
    reader.follow(guide("../reference/faults"))


@pytest.mark.release
def test_learning(reader):
    reader.follow(guide("learning"))
