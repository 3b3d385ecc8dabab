"""A project's logs from a laptop, while a machine is lost and comes back."""

import json

import pytest

from tests.machines.lan import ROOTLESS, Lan, join_line, until
from tests.machines.stories import shop

pytestmark = [pytest.mark.release, pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)]

COMPOSE = """
services:
  web:
    build: .
    command: sh -c 'trap exit TERM; while echo $$((n += 1)); do sleep 0.1; done'
    deploy: {replicas: 4}
"""
LOGS = "podling project logs shop --kubeconfig shop.kubeconfig"


def test_following_outlasts_its_api_server_and_has_every_line_once(lan: Lan) -> None:
    vm1, vm2, _ = lan.cluster("both", "both")
    lan[4](f"{join_line(vm1('podling token create'))} --role node")
    laptop = lan[5]
    vm1("mkdir shop")
    shop.write(vm1, "compose.yaml", COMPOSE)
    vm1("podling deploy shop")
    vm1("podling kubeconfig --project shop --user bob --read-only >shop.kubeconfig")
    (laptop.home / "shop.kubeconfig").write_text(vm1("cat shop.kubeconfig"))

    with laptop.started(f"{LOGS} --follow --since 1h -o json >followed 2>errors"):
        until(laptop, "cat followed", "node-vm1")
        until(laptop, "cat followed", "node-vm4")
        vm1.power_off()
        until(laptop, "cat followed", "node-vm1 cannot be reached")
        assert "node-vm1 cannot be reached" in laptop(f"{LOGS} --tail 300")
        vm1.boot()
        vm1("podling up")
        until(laptop, "cat followed", "node-vm1 answers again")
        vm2("podling kubeconfig --project shop --user bob --revoke")
        until(laptop, "cat errors", "revoked")

    def by_pod(output: str) -> dict[str, list[str]]:
        found: dict[str, list[str]] = {}
        for line in map(json.loads, output.splitlines()):
            if not line.get("is_mark"):
                found.setdefault(line["pod"], []).append(line["time"])
        return found

    followed = by_pod(laptop("cat followed"))
    everything = by_pod(vm2("podling project logs shop -o json"))
    assert len(followed) >= 4
    assert followed == {pod: everything[pod][: len(times)] for pod, times in followed.items()}
