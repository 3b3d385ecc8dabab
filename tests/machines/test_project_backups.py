"""`podling project backup` and `restore` with a real PostgreSQL, and a project's kubeconfig."""

import glob
import json
import shlex
from pathlib import Path

import pytest

from tests.machines.lan import ROOTLESS, USER, until
from tests.waiting import eventually

SERVERS = glob.glob("/usr/lib/postgresql/*")
pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not SERVERS, reason="PostgreSQL is not installed"),
]

COMPOSE = f"""
services:
  app: {{image: python, command: sleep inf, init: true, volumes: [files:/files], depends_on: [db]}}
  db:
    image: postgres:{Path(max(SERVERS, default="15")).name}
    environment: {{POSTGRES_USER: shop, POSTGRES_PASSWORD: of-NAME}}
    volumes: [data:/var/lib/postgresql/data]
volumes: {{files: , data: }}
"""


class Project:
    def __init__(self, administrator, laptop, name):
        self.admin, self.laptop, self.name = administrator, laptop, name
        config = administrator(
            f"podling kubeconfig --project {name} --user ci --without-isolation 2>/dev/null"
        )
        laptop(f"printf %s {shlex.quote(config)} >{name}.kubeconfig; mkdir {name}")
        laptop(f"printf %s {shlex.quote(COMPOSE.replace('NAME', name))} >{name}/compose.yaml")
        self.podling(f"deploy {name}")

    def podling(self, words):
        return self.laptop(f"podling {words} --kubeconfig {self.name}.kubeconfig")

    def within(self, service, command):
        line = f"podling kubectl -n {self.name} exec deployment/{service} -- {command}"
        return until(self.admin, f"timeout 30 {line}").strip()

    def sql(self, text):
        psql = f"env PGPASSWORD=of-{self.name} psql -h db -U shop -qAtc"
        return self.within("db", f"{psql} {shlex.quote(text)}")

    def write(self, word):
        self.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t AS SELECT '{word}' AS word")
        self.within("app", f"sh -c 'echo {word} >/files/word'")

    def read(self):
        return self.sql("SELECT word FROM t"), self.within("app", "cat /files/word")

    def restore(self):
        answer = self.podling(f"project restore {self.name} saved -o json 2>/dev/null")
        return {each["claim"]: each for each in json.loads(answer)["volumes"]}


def listed(machine):
    rows = json.loads(machine("podling volume list -o json 2>/dev/null"))["volumes"]
    return {each["claim"] or each["volume"]: each for each in rows}


@pytest.mark.parametrize("lan", [USER, ROOTLESS, 0], indirect=True)
def test_one_machine_restores_a_project_into_itself_and_into_another(lan):
    (one := lan[1])("podling up")
    shop, staging = Project(one, one, "shop"), Project(one, one, "staging")
    shop.write("saved")
    assert "saved data, files of shop" in shop.podling("project backup shop saved")
    assert one("stat -c %a saved") == "600\n"
    assert listed(one)["shop/data"]["last_backup"] is None

    shop.write("later")
    former = shop.restore()["data"]["former_volume"]
    assert shop.read() == ("saved", "saved")
    shop.podling(f"volume undelete shop/data --volume {former}")
    assert shop.read() == ("later", "saved")

    staging.restore()
    assert staging.read() == ("saved", "saved")
    pods = one(names := "podling kubectl -n staging get pods -o name")
    staging.podling("deploy staging")
    assert one(names) == pods
    assert "sets-password" in one("podling kubectl -n staging get pvc data -o yaml")
    assert "sets-password" not in one("podling kubectl -n shop get pvc files -o yaml")

    shop.within("db", "sh -c 'echo nonsense >>$PGDATA/postgresql.conf'")
    shop.podling("project backup shop saved")
    said = one.refuses("podling project restore staging saved --volume data --timeout 30s")
    assert "db did not start with the restored data" in said
    assert staging.read() == ("saved", "saved")
    assert not one("find .podling/run/restores -type f")


@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_a_restored_database_gets_its_own_standby_and_a_lost_volume_another_machine(lan):
    machines = {each.name: each for each in lan.cluster("both", "both")}
    shop = Project(first := machines["vm1"], lan[4], "shop")

    def has_standby():
        return [each["stage"] for each in listed(first)["shop/data"]["standbys"]] == ["current"]

    shop.podling("deploy shop --recover-after 10m")
    shop.write("saved")
    eventually(has_standby, 90, lambda: f"a standby: {listed(first)}")
    shop.podling("project backup shop saved")
    first("podling backup whole")
    assert listed(machines["vm3"])["shop/data"]["last_backup"]
    shop.write("later")
    former = shop.restore()["data"]["former_volume"]
    eventually(has_standby, 90, lambda: f"a new standby: {listed(first)}")
    assert shop.read() == ("saved", "saved") and listed(first)[former]["set_aside_until"]
    restarts = first("podling kubectl -n shop get pods -o 'jsonpath={..restartCount}'")
    assert set(restarts.split()) == {"0"}

    lost = machines.pop(listed(first)["shop/files"]["machine"])
    lost.power_off()
    shop.admin = next(iter(machines.values()))
    until(shop.admin, f"podling kubectl get node node-{lost.name}", "NotReady")
    said = shop.laptop.refuses("podling project backup shop saved --kubeconfig shop.kubeconfig")
    assert f"the volume files cannot be read: machine {lost.name}" in said
    shop.restore()
    assert shop.read() == ("saved", "saved")
