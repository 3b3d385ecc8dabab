"""`podling explore` on examples/buggy-operator."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import uuid
from pathlib import Path
from xml.etree import ElementTree

import pytest

from podling.cluster.waiting import wait_for

EXAMPLE = Path(__file__).parents[4] / "examples/buggy-operator"
PODLING = str(Path(sys.executable).with_name("podling"))
EXPLORE = [PODLING, "explore", "-f", "scenario.yaml", "--timelines", "timelines"]


@pytest.fixture
def example(tmp_path, monkeypatch):
    shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
    calm = re.sub(r", lastReconciled=.*", ")", (EXAMPLE / "buggy.py").read_text())
    (tmp_path / "calm.py").write_text(calm)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=400, check=False)


@pytest.mark.release
def test_the_hot_loop_is_found_without_a_fault(example):
    done = run(*EXPLORE, "--", sys.executable, "buggy.py")
    assert done.returncode == 1, done.stdout + done.stderr
    assert done.stdout.startswith("Finding 1: the cluster never comes to rest\n")
    assert re.search(r"Site default/shop changed \d+ times: status.lastReconciled", done.stdout)


@pytest.mark.release
@pytest.mark.timeout(600)
def test_without_it_the_other_two_bugs_are_found_and_can_be_repeated(example):
    quick = ["--settle=1s", "--patience=4s", "--only=1:*:create:*", "--only=2:outage:step"]
    done = run(*EXPLORE, *quick, "-o", "json", "--junit=out.xml", "--", sys.executable, "calm.py")
    assert done.returncode == 1, done.stdout + done.stderr
    twice, leak = json.loads(done.stdout)["findings"]
    assert [(each["kind"], each["change"]) for each in twice["differences"]] == [
        ("Secret", "left over")
    ]
    assert "1:lost-response:create:secrets:default/shop-*:1" in twice["schedules"]
    assert leak["schedules"] == ["1:outage:create:configmaps:gateway/default.shop:1"]
    assert "default.shop" in Path(leak["timeline"]).read_text()
    suite = ElementTree.parse("out.xml").getroot()
    assert (suite.get("tests"), suite.get("errors")) == ("12", "0")
    assert len(suite.findall("*/failure")) == len(twice["schedules"]) + 1

    again = run(PODLING, *shlex.split(leak["repeat"])[1:])
    assert [each["id"] for each in json.loads(again.stdout)["schedules"]] == leak["schedules"]
    assert again.returncode == 1


@pytest.mark.release
@pytest.mark.timeout(600)
def test_the_corrected_operator_gives_no_alarm(example):
    done = run(*EXPLORE, "--", sys.executable, "fixed.py")
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(
        r"No findings\. The operator makes 6 writes\. Schedules: 3\d passed", done.stdout
    )


@pytest.mark.ci_root
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interruption_leaves_no_process_even_one_that_the_operator_has_detached(example, number):
    detach = "import os, time; os.setsid(); print(os.getpid(), flush=True); time.sleep(600)"
    operator = f"{sys.executable} -c '{detach}' >> pids & exec {sys.executable} fixed.py"
    (pids := example / "pids").touch()
    with subprocess.Popen(
        [*EXPLORE, "--step=sleep 600", "--", "sh", "-c", operator],
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        wait_for(lambda: len(pids.read_text().split()) == 3, 120, lambda: "three operators")
        process.send_signal(number)
        output, _ = process.communicate(timeout=60)
    assert process.returncode == 2
    assert "interrupted while running the steps without faults" in output
    assert not [pid for pid in pids.read_text().split() if Path("/proc", pid).exists()]


@pytest.mark.release
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--", "true"], "give at least one --step"),
        (["--step", "kubectl --context prod apply -f .", "--", "true"], "another cluster"),
        (["--step", "true", "--env", "KUBECONFIG=prod", "--", "true"], "another cluster"),
        (["--step", "true", "--env", "X", "--", "true"], "--env takes NAME=VALUE"),
        (["--setup", "exit 3", "--step", "true", "--", "true"], "the setup (exit 3) fails"),
        (["--step", "true", "--", "./no-such-file"], "cannot start ./no-such-file"),
        (["--step", "true", "--service-account", "a/b", "--", "true"], "a/b does not exist"),
        (["--step", "true", "--kubernetes-version", "1.2", "--", "true"], "1.30"),
    ],
)
def test_bad_input_has_a_message_and_the_status_2(arguments, message):
    done = run(PODLING, "explore", *arguments)
    assert done.returncode == 2
    assert message in done.stdout + done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.release
def test_a_secret_that_the_setup_was_refused_is_not_shown(example):
    secret = (
        "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {a: QZJ-value, b: 1}}"
    )
    (example / "secret.yaml").write_text(f"---\n{secret}")
    setup = "kubectl create secret generic db; echo QZJ-value; kubectl apply -f secret.yaml"
    done = run(*EXPLORE, "--junit=out.xml", "--setup", setup, "--", "true")
    assert "echo (hidden); kubectl apply -f secret.yaml) fails" in done.stdout
    assert "QZJ" not in done.stdout + done.stderr + Path("out.xml").read_text()


CARELESS = """
import base64, json, sites

def reconcile(site):
    path = "/api/v1/namespaces/default/"
    value = base64.b64decode(sites.request("GET", path + "secrets/db")["data"]["a"]).decode()
    print("using", json.dumps(value), flush=True)
    if not sites.request("GET", path + "configmaps?labelSelector=copy")["items"]:
        copy = {"metadata": {"name": "copy", "labels": {"copy": ""}}, "data": {"a": value}}
        sites.request("POST", path + "configmaps", copy)
        sites.request("PUT", path + "configmaps/copy", copy | {"data": {"a": "done"}})

sites.run(reconcile)
"""


@pytest.mark.ci_root
@pytest.mark.timeout(600)
def test_nothing_that_a_finding_leaves_has_the_value_of_a_secret(example):
    (example / "careless.py").write_text(CARELESS)
    value = f"QZJ&ä{uuid.UUID(int=1)}{'QZJ' * 100}"
    step = (
        f"kubectl create secret generic db --from-literal='a={value}'\nkubectl apply -f site.yaml"
    )
    options = ["--setup=kubectl apply -f manifests.yaml", "--step", step, "--env", f"A={value}"]
    options += ["--settle=1s", "--patience=3s", "--only=1:crash:create:*", "-ojson"]
    options += [
        "--setup=kubectl create rolebinding all --clusterrole=cluster-admin "
        "--group=system:serviceaccounts"
    ]
    options += ["--service-account=default/site-operator", "--timelines=out", "--junit=out.xml"]

    done = run(PODLING, "explore", *options, "--", sys.executable, "careless.py")

    assert done.returncode == 1, done.stdout + done.stderr
    [finding] = json.loads(done.stdout)["findings"]
    assert finding["differences"][0]["actual"] == "(hidden)"
    assert "QZJ" not in done.stdout + done.stderr
    for file in "out.xml", finding["logFile"], finding["timeline"]:
        assert "(hidden)" in Path(file).read_text()
        assert not re.search("QZJ(&|QZJ)", Path(file).read_text())


@pytest.mark.release
def test_junit_goes_through_a_link_into_a_pipe(example):
    os.mkfifo("pipe")
    os.symlink("pipe", "link")
    with open(os.open("pipe", os.O_RDONLY | os.O_NONBLOCK), "rb") as pipe:
        run(*EXPLORE, "--junit=link", "--setup=false", "--", "true")
        assert ElementTree.parse(pipe).getroot().get("errors") == "1"
    assert Path("link").readlink().is_fifo()


@pytest.mark.release
def test_results_that_cannot_be_written_are_not_findings(example):
    done = run(*EXPLORE, "--junit=out", "--setup=rm out; mkdir out; false", "--", "true")
    assert done.returncode == 2
    assert "cannot write the results" in done.stderr


@pytest.mark.release
def test_a_second_run_begins_with_what_the_first_has_not_tried(example):
    command = [*EXPLORE, "--settle=1s", "--parallel=1", "-ojson", "--only=1:error:create:secrets*"]
    operator = ["--", sys.executable, "fixed.py"]
    Path("1.json").write_text(run(*command, *operator).stdout)
    done = run(
        *command, "--only=1:lost-response:create:secrets*", "--continue-from=1.json", *operator
    )
    tried = json.loads(done.stdout)["continuation"]["tried"]
    assert [each.split(":")[1] for each in tried] == ["lost-response", "error"]
