"""A project's data outlasts restarts and mistakes, on a real node."""

import pytest

from tests.e2e.shell import SMALL, Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci, pytest.mark.timeout(300)]

COMPOSE = """
services:
  db:
    build: .
    command: sh -c 'echo start | tee -a own /data/log; trap exit TERM; sleep inf & wait'
    volumes: [data:/data]
volumes: {data: }
"""


def test_a_project_s_data_survives_a_cluster_restart_and_the_deletion_of_its_claim(
    podling: Shell, tmp_path
):
    def has_starts(own: int, in_volume: int) -> bool:
        pods = podling("kubectl", "-n", "shop", "get", "pods")
        if pods.count("db-") != 1 or " 1/1 " not in pods:
            return False
        inside = "kubectl", "-n", "shop", "exec", "deployment/db", "--", "cat"
        found = [podling(*inside, each).count("start") for each in ("own", "/data/log")]
        return found == [own, in_volume]

    (folder := tmp_path / "shop").mkdir()
    (folder / "compose.yaml").write_text(COMPOSE)
    podling("up", *SMALL)
    podling("deploy", str(folder))

    podling("down")
    podling("up")
    restarted = "--for=jsonpath={.status.containerStatuses[0].restartCount}=1"
    podling("kubectl", "-n", "shop", "wait", restarted, "pod", "--all", "--timeout=90s")
    eventually(lambda: has_starts(2, 2), 60, lambda: "the files of both starts")

    podling("kubectl", "-n", "shop", "delete", "pvc", "data", "--wait=false")
    assert "volume undelete shop/data" in podling("project", "env", "shop", "A=b", fails=True)
    podling("kubectl", "-n", "shop", "delete", "pods", "--all")
    eventually(lambda: "SET ASIDE UNTIL" in podling("volume", "list"), 60, lambda: "the listing")
    assert "FORMER VOLUME OF" in podling("project", "status", "shop")
    podling("volume", "undelete", "shop/data")
    eventually(lambda: has_starts(1, 3), 60, lambda: "a new pod with the former volume")

    podling("deploy", str(folder), "--down", "--volumes")
    assert "/shop@" not in podling("image", "list")
    eventually(lambda: not [*podling.root.glob("data/volumes/*/*/pvc-*")], 60, lambda: "erasure")
