"""`podling project logs` on a real node."""

import json
import re
import subprocess

import pytest

from tests.e2e.shell import PODLING, SMALL, Shell
from tests.podling.deploy.packing.made_projects import write
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.release]

COMPOSE = """
services:
  web:
    build: .
    command: sh -c 'echo web {0}; trap "echo bye {0}; exit" TERM; sleep inf & wait'
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
  migrate:
    build: .
    command: sh -c 'cat note; exit {1}'
"""


def test_logs_outlive_their_pods_until_the_volumes_are_deleted(podling: Shell, tmp_path):
    def deploy(version, status=0, **how):
        folder = write(tmp_path / "shop", {"compose.yaml": COMPOSE.format(version, status)})
        (folder / "note").write_bytes(b"migrate %b\x1b]0;title\x07\xff" % version.encode())
        podling("deploy", str(folder), **how)

    def texts(*arguments):
        output = podling("project", "logs", "shop", "-o", "json", *arguments)
        return [json.loads(each)["text"] for each in output.splitlines()]

    def kept(pattern):
        return [*podling.root.glob(f"data/*/project-logs/{pattern}")]

    podling("up", *SMALL)
    deploy("one")
    reader, followed = tmp_path / "reader.yaml", tmp_path / "followed"
    granted = podling("kubeconfig", "--project", "shop", "--user", "bob", "--read-only")
    reader.write_text(re.match(r"(?:(?:[\w-]+:|[- ] ).*\n)+", granted)[0])  # A note follows it.
    command = PODLING, "project", "logs", "shop", "web", "-f", "--kubeconfig", reader
    with (
        followed.open("w") as file,
        subprocess.Popen(command, stdout=file, stderr=file) as follower,
    ):
        try:
            deploy("two", 3, fails=True)
            deploy("three")
            eventually(lambda: "bye one" in followed.read_text(), 30, followed.read_text)
            podling("kubeconfig", "--project", "shop", "--user", "bob", "--revoke")
            assert follower.wait(30) == 1
        finally:
            follower.kill()
    *lines, error = followed.read_text().splitlines()
    assert [each.partition(" | ")[2] for each in lines] == texts("web") and "revoked" in error

    eventually(lambda: len(kept("*/*.log")) == 2, 30, lambda: str(kept("*/*")))
    assert texts("web", "--release", "1") == ["web one", "bye one"]
    assert {each[:11] for each in texts("--release", "2")} == {"migrate two"}
    assert texts("--release", "3") == ["migrate three\x1b]0;title\x07\\xff", "web three"]
    assert texts("--search", "one", "--tail", "2", "--since", "1h") == ["web one", "bye one"]
    assert r"migrate one\x1b]0;title\x07\xff" in podling("project", "logs", "shop", "migrate")
    assert "it has: migrate, web" in podling("project", "logs", "shop", "wbe", fails=True)
    command = PODLING, "--dir", podling.root, "project", "logs", "shop", "--follow"
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as unread:
        unread.stdout.close()
        assert (unread.stderr.read(), unread.wait()) == (b"", 0)

    podling("deploy", str(tmp_path / "shop"), "--down", "--volumes")
    assert texts() == []
    eventually(lambda: not kept("*"), 30, lambda: str(kept("*/*")))
