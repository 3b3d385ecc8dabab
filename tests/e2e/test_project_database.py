"""A project's user looks after a real PostgreSQL: its port, its password and its version."""

import contextlib
import json
import os
import re
import subprocess
from functools import partial

import pytest

from tests import abilities
from tests.e2e.shell import EXAMPLES, PODLING, SMALL, Shell
from tests.machines.database import HAS_PROGRAMS
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.timeout(600),
    pytest.mark.usefixtures("no_registry"),
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
    abilities.needs(abilities.PRIVATE_MOUNTS),
]

COMPOSE = """
services:
  db:
    image: postgres
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
      POSTGRES_INITDB_ARGS: --auth=scram-sha-256
    volumes: [data:/var/lib/postgresql/data]
volumes: {data: }
"""
BROKEN = "  broken: {build: ., command: 'false', depends_on: [db]}\nvolumes: {data"
HARD = "a'b \\c$d\"é"


class Site:
    def __init__(self, podling: Shell, folder, compose=COMPOSE):
        self.folder, self.port = folder / "shop", 0
        self.folder.mkdir()
        (self.folder / ".env").write_text("POSTGRES_PASSWORD=one\n")
        self.kubeconfig = str(folder / "kubeconfig")
        self.environment = os.environ | {
            "PATH": f"{PODLING.parent}:{os.environ['PATH']}",
            "PODLING_DIR": str(folder / "laptop"),
            "XDG_CACHE_HOME": str(folder / "cache"),
            "KUBECACHEDIR": str(folder / "cache"),
        }
        podling("up", *SMALL)
        printed = podling("kubeconfig", "--project", "shop", "--user", "jane")
        (folder / "kubeconfig").write_text(printed.partition("jane can deploy")[0])
        self.deploy(compose)

    def shell(self, line, *, fails=False):
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", line],
            **{"cwd": self.folder.parent, "env": self.environment, "timeout": 180},
            **{"capture_output": True, "text": True, "stdin": subprocess.DEVNULL},
            check=False,
        )
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr

    def deploy(self, compose, *, fails=False):
        (self.folder / "compose.yaml").write_text(compose)
        return self.shell(f"podling deploy shop --kubeconfig {self.kubeconfig}", fails=fails)

    def project(self, line):
        return self.shell(f"podling project {line} --kubeconfig {self.kubeconfig}")

    @contextlib.contextmanager
    def forwarded(self):
        command = PODLING, "project", "port-forward", "shop", "db", "-o", "json"
        with subprocess.Popen(
            [*command, "--kubeconfig", self.kubeconfig], stdout=subprocess.PIPE
        ) as forwarder:
            try:
                self.port = json.loads(forwarder.stdout.readline())["port"]
                yield
            finally:
                forwarder.terminate()
        assert forwarder.returncode == 0

    def sql(self, password, statement="SELECT count(*) FROM orders"):
        """Return the result, or the error."""
        address = f"host=127.0.0.1 port={self.port} user=shop"
        done = subprocess.run(
            ["psql", "-XwqAt", address, "-c", statement],
            **{"env": os.environ | {"PGPASSWORD": password}, "capture_output": True, "text": True},
            check=False,
        )
        return (done.stdout + done.stderr).strip()

    def has_password(self, right, wrong):
        return self.sql(right) == "3" and "authentication failed" in self.sql(wrong)


@pytest.mark.ci
def test_the_password_follows_each_release_and_the_printed_steps_keep_the_data(podling, tmp_path):
    site = Site(podling, tmp_path)
    with site.forwarded():
        assert not site.sql("one", "CREATE TABLE orders AS SELECT generate_series(1, 3)")
        (site.folder / ".env").write_text("POSTGRES_PASSWORD=two\n")
        site.deploy(COMPOSE.replace("volumes: {data", BROKEN), fails=True)
        assert site.has_password("one", "two")
        site.deploy(COMPOSE)
        assert site.has_password("two", "one")
        rules = site.sql("two", "SELECT DISTINCT auth_method FROM pg_hba_file_rules")
        assert rules == "scram-sha-256"

        refusal = site.deploy(COMPOSE.replace("image: postgres", "image: postgres:99"), fails=True)
        dump, load = re.findall(r"(?m)^  (.*podling project run .*)", refusal)
        site.shell(dump)
        site.deploy(COMPOSE.replace("data:", "data-99:"))
        assert "does not exist" in site.sql("two")
        site.shell(load)
        psql = f"podling project run shop db --kubeconfig {site.kubeconfig} -- psql -Atc"
        assert site.shell(f"{psql} 'TABLE orders'").split()[-3:] == ["1", "2", "3"]


@pytest.mark.release
def test_every_way_back_restores_the_password(podling, tmp_path):
    compose = COMPOSE.replace("--auth=scram-sha-256", "--auth-host=scram-sha-256")
    site = Site(podling, tmp_path, compose)
    kubectl = partial(podling, "kubectl", "-n", "shop")
    with site.forwarded():
        assert not site.sql("one", "CREATE TABLE orders AS SELECT generate_series(1, 3)")
        site.environment["HARD"] = HARD
        site.project('env shop "POSTGRES_PASSWORD=$HARD"')
        assert site.has_password(HARD, "one")
        assert HARD not in kubectl("logs", "deployment/db")
        site.project("rollback shop")
        assert site.has_password("one", HARD)

        command = PODLING, "project", "env", "shop", "POSTGRES_PASSWORD=two"
        with subprocess.Popen([*command, "--kubeconfig", site.kubeconfig]) as deploy:
            eventually(lambda: site.sql("two") == "3", 90, lambda: "the new password")
            deploy.kill()
        eventually(lambda: site.has_password("one", "two"), 180, lambda: "the former password")

        printed = site.deploy(compose.replace("image: postgres", "image: postgres:alpine"))
        assert "asking its new image" in printed
        assert "run-" not in kubectl("get", "jobs")

        podling("kubectl", "apply", "-f", str(EXAMPLES / "runtime-classes.yaml"))
        container = {"name": "db", "env": [{"name": "POSTGRES_PASSWORD", "value": "three"}]}
        spec = {"runtimeClassName": "process", "containers": [container]}
        template = {"metadata": {"annotations": {"podling.io/confined": None}}, "spec": spec}
        kubectl("patch", "deployment/db", "-p", json.dumps({"spec": {"template": template}}))
        kubectl("rollout", "status", "deployment/db", "--timeout=90s")
        login = "exec", "deployment/db", "--", "psql", "-wAtU", "shop", "-c", "TABLE orders"
        assert kubectl(*login).split() == ["1", "2", "3"]
        kubectl("rollout", "undo", "deployment/db")
        eventually(lambda: site.has_password("one", "three"), 90, lambda: "the former password")
