"""`podling image watch` notices edits, but not the files that editors, pods or the watch write."""

import asyncio
import contextlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.deploy.packing.project_changes import ProjectChanges
from podling.node.images.mapped_images import MappedImage

SECONDS = 60


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")


def sh(script):
    subprocess.run(["sh", "-ec", script], check=True)


class Watch:
    def __init__(self):
        self.said = []
        self.changes = asyncio.Queue()
        self._news = asyncio.Event()

    def say(self, text):
        self.said.append(text)
        self._news.set()

    async def hear(self, text):
        while not any(text in each for each in self.said):
            self._news.clear()
            await self._news.wait()

    async def after(self, script):
        sh(script)
        return await self.changes.get()


@contextlib.asynccontextmanager
async def watching(*writable):
    async def follow():
        changes = ProjectChanges(layout, (), watch.say)
        async for change in changes.follow(lambda: [Path.cwd() / each for each in writable]):
            watch.changes.put_nowait(change.what)

    layout = Layout.at(Path.cwd() / "cluster")
    layout.create()
    ImageTable(layout).add(
        "shop", MappedImage(["sh", "-c", "exec bin/server"], project=os.getcwd())
    )
    watch = Watch()
    async with asyncio.timeout(SECONDS), asyncio.TaskGroup() as tasks:
        task = tasks.create_task(follow())
        await watch.hear(": watching")
        yield watch
        task.cancel()


@pytest.mark.parametrize(
    ("setup", "file"),
    [
        ("mkdir -p node_modules lib/a; ln -s ../lib/a node_modules/a", "lib/a/i.js"),
        ("mkdir -p node_modules/@me ../a; ln -s ../../../a node_modules/@me/a", "../a/i.js"),
        ("mkdir ../a; ln -s ../a a; ln -s ../shop ../a/back; ln -s loop loop", "../a/i.js"),
        ("touch ../outside; ln -s ../outside link", "link"),
        ("mkdir bin; echo bin/ >.gitignore", "bin/server"),
        ("git init -q; mkdir out; touch out/a; git add out; echo out/ >.gitignore", "out/a"),
    ],
)
async def test_an_edit_is_noticed_in_linked_folders_and_in_ignored_files_that_are_used_or_tracked(
    setup, file
):
    sh(setup)
    async with watching() as watch:
        assert await watch.after(f"echo new >>{file}") == file


async def test_an_ignored_directory_is_watched_once_git_no_longer_ignores_it():
    sh("mkdir out; touch out/a; echo out >.gitignore")
    async with watching() as watch:
        assert "shop: not watching out, which git ignores" in watch.said
        assert await watch.after("rm .gitignore") == ".gitignore and 1 more"
        assert await watch.after("echo >>out/a") == "out/a"


async def test_temporary_files_of_editors_and_tools_cause_no_restart():
    others = ".a.kate-swp .a.swp '#a#' a~ 4913 .goutputstream-X a___jb_tmp___ cluster/a"
    async with watching() as watch:
        assert await watch.after(f"touch {others}; mkfifo pipe; echo >z") == "z"


@pytest.mark.skipif(sys.platform != "linux", reason="other systems refuse such names")
async def test_a_changed_file_whose_name_is_not_utf_8_is_reported():
    async with watching() as watch:
        assert (
            await watch.after("mkdir node_modules; touch node_modules/\udce4 b\udce4r")
            == r"b\udce4r"
        )


async def test_a_log_file_with_the_watch_s_own_output_causes_no_restart():
    async with watching() as watch:
        sh("echo '12:00 shop: a changed; restarting web' >../log; mv ../log .")
        await watch.hear("not watching log, because this command writes to it")
        assert await watch.after("echo '[web/app] hello' >>log; echo >z") == "z"


@pytest.mark.ci_root
@pytest.mark.skipif(sys.platform != "linux", reason="it needs /proc")
def test_the_files_that_later_commands_of_a_shell_pipeline_write_are_found():
    program = """
from podling.deploy.packing.own_output import *
while not {Path.cwd() / "first", Path.cwd() / "last"} <= piped_files(): pass
print("found")
"""
    pipeline = 'timeout 60 "$0" -c "$1" | tee first | tr a-z A-Z >last'
    subprocess.run(["sh", "-c", pipeline, sys.executable, program], check=True)
    assert Path("last").read_text() == "FOUND\n"


async def test_a_writable_volume_in_the_project_is_not_watched():
    async with watching("data") as watch:
        assert await watch.after("mkdir data; touch data/db; echo >z") == "z"
        await watch.hear("not watching data, which is a writable volume")


@pytest.mark.release
@pytest.mark.parametrize("start", ["echo >>pid", "touch log-$$"])
async def test_a_pod_that_writes_the_project_at_each_start_is_not_restarted_forever(start):
    async def pod():
        while True:
            await watch.after(start)

    sh("touch app")
    async with watching("/") as watch, asyncio.TaskGroup() as tasks:
        restarting = tasks.create_task(pod())
        await watch.hear("keeps changing after restarts")
        restarting.cancel()
        assert await watch.after("echo >>app") == "app"
