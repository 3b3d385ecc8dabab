"""A packed project makes a rollback true."""

import contextlib
import shutil

import pytest

from tests.podling.deploy.packing.made_projects import shop, write
from tests.waiting import eventually

pytestmark = [pytest.mark.ci, pytest.mark.e2e]


def test_rollout_undo_brings_back_the_old_code_after_the_folder_is_gone(podling, tmp_path):
    project = tmp_path / "shop"
    shop(project)
    write(project, {"serve": "#!/bin/sh\nshow\ntrap exit TERM\nsleep 600 & wait\n"})

    def pack():
        return podling("image", "pack", "shop", "--project", str(project), "--", "./serve").strip()

    def logs():
        with contextlib.suppress(AssertionError):  # An old pod may vanish meanwhile.
            return podling("kubectl", "logs", "-l", "app=shop")

    def wait_for(text):
        podling("kubectl", "rollout", "status", "deployment/shop", "--timeout=90s")
        eventually(lambda: logs() == f"{text}\n", 90, logs)

    old = pack()
    write(project, {"src/shop.py": "WORD = 'new'\n"})
    new = pack()
    shutil.rmtree(project)

    podling("up", "--replicas=1", "--nodes=1")
    podling("kubectl", "create", "deployment", "shop", f"--image={old}")
    wait_for("old found")
    podling("kubectl", "set", "image", "deployment/shop", f"*={new}")
    wait_for("new found")
    podling("kubectl", "rollout", "undo", "deployment/shop")
    wait_for("old found")


@pytest.mark.release
def test_a_restore_names_the_packed_projects_that_are_missing(podling, tmp_path):
    def pack(name):
        project = write(tmp_path / name, {"page": name})
        return podling("image", "pack", name, f"--project={project}", "--", "sleep", "inf").strip()

    podling("up", "--replicas=1", "--nodes=1")
    old, new, unused = map(pack, ("old", "new", "unused"))
    podling("kubectl", "create", "deployment", "shop", f"--image={old}", "--replicas=0")
    podling("kubectl", "rollout", "status", "deployment/shop", "--timeout=90s")
    podling("kubectl", "set", "image", "deployment/shop", f"*={new}")
    podling("backup", str(tmp_path / "saved"), "--no-volumes")
    podling("down", "--purge")

    said = podling("up", f"--restore={tmp_path / 'saved'}")

    assert f"these are missing: {new}, {old}. " in said and unused not in said
    assert pack("new") == new
    podling("kubectl", "scale", "deployment/shop", "--replicas=1")
    podling("kubectl", "rollout", "status", "deployment/shop", "--timeout=90s")
    podling("kubectl", "delete", "deployment/shop")
    podling("kubectl", "delete", "pods", "--all", "--now")
