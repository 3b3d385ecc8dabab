"""A project with a history, in the view Projects and in `podling project status`."""

import json
import subprocess
from functools import partial
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from tests.e2e.shell import PODLING, SMALL, Shell
from tests.podling.deploy.packing.made_projects import write
from tests.ui.browser import opened, overflowing_on_a_phone, serious_violations, shown

pytestmark = [pytest.mark.e2e, pytest.mark.release]

SCRIPT = "<script>window.ran = true</script>"


@pytest.fixture
def podling(tmp_path, monkeypatch):
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    shell = Shell(tmp_path / "cluster")
    shell("up", *SMALL)
    yield shell
    shell("down", "--purge")


def printed(*arguments, fails=False):
    done = subprocess.run([PODLING, *arguments], capture_output=True, text=True, check=False)
    assert bool(done.returncode) == fails, done.stdout + done.stderr
    return done.stdout


def test_the_history_the_difference_and_the_log_of_a_failed_release(browser, podling, tmp_path):
    def deploy(script, **options):
        files = {"Procfile": "worker: sh run", "run": script, ".env": "KEY=hunter2"}
        folder = write(tmp_path / "shop", files)
        podling("deploy", str(folder), **options)

    deploy("echo first; exec sleep 999")
    deploy("echo second; exec sleep 999")
    deploy(f"echo '{SCRIPT}'; exit 3", fails=True)
    reader = tmp_path / "reader.yaml"
    user = "--project", "shop", "--user", "ann", "--read-only", "--without-isolation"
    reader.write_text(printed("--dir", podling.root, "kubeconfig", *user))

    def as_reader(*arguments, **expected):
        return printed("project", *arguments, "--kubeconfig", reader, **expected)

    status = partial(as_reader, "status", "shop")
    assert json.loads(status("-o", "json"))["differences"] == []
    podling("kubectl", "-n", "shop", "rollout", "undo", "deployment/worker")
    text = status("--check", fails=True)
    assert "worker runs the version of release 1" in text
    assert "hunter2" not in text
    assert "not as released" in as_reader("list")

    place = SimpleNamespace(directory=podling.root, kubeconfig=reader)
    with shown(place) as link, opened(browser, f"{link}#/projects") as page:
        history = page.get_by_label("History of shop").get_by_role("listitem")
        expect(history).to_have_count(3)
        expect(history.first).to_contain_text("worker does not start")
        expect(page.get_by_label("Releases")).to_contain_text("What runs is not release 2")
        expect(page.get_by_label("Volumes")).to_contain_text("No volumes")
        page.get_by_label("Logs of release 3").click()
        lines = page.get_by_role("log")
        expect(lines).to_contain_text(SCRIPT)
        expect(lines).not_to_contain_text("second")
        page.get_by_label("Choose a release").select_option("")
        expect(lines).to_contain_text("second")
        assert page.evaluate("[window.ran, document.scripts.length]") == [None, 1]
        assert overflowing_on_a_phone(page) == []
        assert serious_violations(page) == []
        page.get_by_label("Search").fill("first")
        page.keyboard.press("Enter")
        expect(lines).not_to_contain_text("second")
        expect(lines).to_contain_text("first")
