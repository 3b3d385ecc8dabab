"""The steps of action.yml, run as a runner does, by an ordinary user."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.machines.lan import ROOTLESS, USER
from tests.machines.one_shot_pods import output, write_image

ROOT = Path(__file__).parents[2]
ACTION = yaml.safe_load((ROOT / "action.yml").read_text())
_, INSTALL, START = ACTION["runs"]["steps"]
RUNNER = {
    "GITHUB_ACTION_PATH": str(ROOT),
    **{f"GITHUB_{name}": f"/mnt/{name.lower()}" for name in ("ENV", "PATH", "OUTPUT")},
    "RUNNER_TEMP": "/mnt/temp dir",
    "RUNNER_TOOL_CACHE": "/mnt/tools",
}


def start(machine, before="", **inputs):
    def value(expression):
        (name,) = re.findall(r"^\$\{\{ inputs\.(\S+) }}$", expression)
        return inputs.get(name.replace("-", "_"), ACTION["inputs"][name]["default"])

    variables = RUNNER | {name: value(each) for name, each in START["env"].items()}
    words = ["env", *map("=".join, variables.items()), "bash", "-c", START["run"]]
    return machine.run(f"touch env path output; {before} {shlex.join(words)}")


def next_step(machine, line):
    variables = (machine.home / "env").read_text().splitlines()
    path = "".join(f"{each}:" for each in (machine.home / "path").read_text().splitlines())
    return machine(f'PATH="{path}$PATH" {shlex.join(["env", *variables, "sh", "-ec", line])}')


def test_no_expression_is_part_of_a_command():
    assert not [step for step in (INSTALL, START) if "${{" in step["run"]]
    assert len(START["env"]) == len(ACTION["inputs"])


@pytest.mark.release
@pytest.mark.installs
def test_podling_is_installed_beside_the_jobs_python(tmp_path):
    asked = [
        sys.executable,
        "-m",
        "pip",
        "index",
        "--retries=0",
        "--timeout=5",
        "versions",
        "click",
    ]
    if subprocess.run(asked, capture_output=True, check=False).returncode:
        pytest.skip("no package index can be reached")
    runner = RUNNER | {"RUNNER_TEMP": str(tmp_path), "GITHUB_PATH": str(tmp_path / "path")}
    subprocess.check_call(["bash", "-c", INSTALL["run"]], env=os.environ | runner)
    added = Path((tmp_path / "path").read_text().strip())
    assert "podling" in subprocess.check_output([added / "podling", "--version"], text=True)
    assert not list(added.glob("python*"))


@pytest.mark.ci_root
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_later_steps_get_a_cluster_that_runs_images_and_kind_and_envtest(lan):
    machine = lan[1]
    inputs = {"kubernetes_version": "1.33", "args": "--nodes 2\n--timings machines"}
    done = start(machine, kind="true", envtest="true", **inputs)
    assert done.returncode == 0, done.stdout
    assert json.loads(next_step(machine, "kubectl get --raw /version"))["minor"] == "33"
    assert next_step(machine, "kubectl get nodes").count(" Ready ") == 2
    assert machine("cat output") == "kubeconfig=/mnt/temp dir/podling/kubeconfig\n"
    assert "envtest" in next_step(machine, '"$KUBEBUILDER_ASSETS/kube-apiserver" --help')
    assert next_step(machine, "kind version") == machine(
        "tools/kind/v0.31.0/*/kind/bin/kind version"
    )

    write_image(machine)
    next_step(machine, 'podling image load tools; ln -s "$PODLING_DIR" .podling')
    assert output(machine, "tools:1", "stat -c %u /own") == "101\n"
    guide = (ROOT / "docs/guide/ci.md").read_text()
    next_step(machine, re.findall(r"(?s)```sh\n(mkdir .*?)```", guide)[0])
    assert "once" in machine("cat podling-report/timeline.html")
    assert "node-2" in machine("cat podling-report/cluster.log")


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_it_lifts_ubuntus_restriction_and_fails_if_images_still_cannot_run(lan):
    machine = lan[1]
    machine(
        "mkdir bin; echo 'echo 1' >bin/sysctl; echo 'echo $* >>~/sudo' >bin/sudo; chmod +x bin/*"
    )
    done = start(machine, before="PATH=~/bin:$PATH")
    assert "sysctl -w kernel.apparmor_restrict_unprivileged_userns=0" in machine("cat sudo")
    assert done.returncode and "has no range" in done.stdout, done.stdout
    assert "KUBECONFIG" not in machine("cat env")


@pytest.mark.ci_root
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_inputs_never_become_shell_code(lan):
    machine = lan[1]
    for name in ACTION["inputs"]:
        text = "$(touch ran) `touch ran`; touch ran\nINJECTED=1"
        assert start(machine, **{name.replace("-", "_"): text}).returncode, name
    assert "ran" not in machine("ls")
    assert "INJECTED" not in machine("cat env")


@pytest.mark.release
def test_strict_applies_to_the_cluster_and_to_those_of_kind(lan):
    machine = lan[1]
    done = start(machine, strict="true", kind="true")
    assert done.returncode == 0, done.stdout
    assert "the cluster is strict\n" in next_step(machine, "podling status; podling down")
    next_step(machine, "kind create cluster")
    status = machine("podling --dir .podling-kind/kind status; podling kind delete cluster")
    assert "the cluster is strict\n" in status
