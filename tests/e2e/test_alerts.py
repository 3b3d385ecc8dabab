"""Alerts of a real cluster on one machine."""

import contextlib
import json
import os
import signal
from collections.abc import Iterator

import pytest

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from podling.launcher.forking import alert_process, process_lock
from podling.operate.alerts.records import Records, Settings, Webhook
from tests.e2e.shell import Shell
from tests.inbox import SECRET, Inbox
from tests.waiting import eventually

pytestmark = pytest.mark.timeout(400)


@pytest.fixture
def inbox() -> Iterator[Inbox]:
    with contextlib.closing(Inbox()) as made:
        yield made


def begin(podling: Shell, inbox: Inbox, *options: str) -> Layout:
    """Start a cluster in which an alert takes two seconds, and wait for its first heartbeat."""
    layout = Layout(podling.root)
    podling("up", "--replicas", "1", *options)
    assert not layout.busy(alert_process.NAME).exists()
    settings = Settings(webhooks=(Webhook("chat", inbox.url),), patience=2)
    Records(lambda: AdminClient.of(layout)).save_settings(settings, "")
    assert SECRET not in podling("alert", "add", "--heartbeat", f"{inbox.url}/beat")
    eventually(lambda: inbox.beats > 0, 60, lambda: podling("status"))
    return layout


def hears(inbox: Inbox, change: str) -> None:
    eventually(lambda: change in " ".join(inbox.told()), 90, lambda: f"{change} in {inbox.told()}")


@pytest.mark.ci
def test_a_late_backup_and_the_end_of_the_api_are_reported(podling: Shell, inbox: Inbox) -> None:
    layout = begin(podling, inbox, "--nodes", "0")
    layout.backup_schedule.write_text("unreadable")
    hears(inbox, "+late-backup:")
    layout.backup_schedule.unlink()
    hears(inbox, "-late-backup:")

    podling("chaos", "kill", "replica-1")
    hears(inbox, "+no-quorum:")
    podling("down")
    assert not alert_process.is_running(layout)
    assert inbox.told() == ["+late-backup:", "-late-backup:", "+no-quorum:"]


@pytest.mark.ci(only=["resume"])
@pytest.mark.parametrize("choice", ["resume", "drop"])
def test_a_restore_holds_the_heartbeat_and_the_backups_and_says_so(
    podling: Shell, inbox: Inbox, choice: str
) -> None:
    layout, folder = begin(podling, inbox, "--nodes", "0"), podling.root.with_name("saved")
    saved = podling("backup", str(folder), "--every=6h").split()[1]
    podling("down", "--purge")
    beats = inbox.beats

    said = podling("up", "--restore", saved)
    hears(inbox, "+held-after-restore:")
    held = "the backup schedule and the heartbeat on hold"
    assert held in said and held in podling("status", "--check", fails=True)
    assert inbox.beats == beats and not layout.backup_schedule.exists()

    podling("after-restore", choice)
    hears(inbox, "-held-after-restore:")
    is_resumed = choice == "resume"
    assert ("heartbeats" in podling("alert", "list")) == is_resumed
    assert len(os.listdir(folder)) == 1 + is_resumed
    eventually(lambda: (inbox.beats > beats) == is_resumed, 60, lambda: podling("status"))


@pytest.mark.release
def test_an_application_s_alert_outlasts_restarts_and_ends_with_a_restore(
    podling: Shell, inbox: Inbox
) -> None:
    layout = begin(podling, inbox, "--nodes", "1")
    crash = "echo password=hunter2; exit 1"
    podling("kubectl", "create", "deployment", "web", "--image=busybox", "--", "sh", "-c", crash)
    hears(inbox, "+crash:web")
    assert "hunter2" in podling("status", "--check")
    assert "hunter2" not in json.dumps(inbox.messages)
    assert "causes for alerts: crash" in podling("status", "--check=all", fails=True)
    podling("backup", backup := str(podling.root.with_name("backup")))

    holder = process_lock.holder(layout.busy(alert_process.NAME))
    assert holder
    os.kill(holder.pid, signal.SIGKILL)
    podling("kubectl", "delete", "deployment", "web")
    hears(inbox, "-crash:web")
    podling("down")
    podling("up")
    beats = inbox.beats
    eventually(lambda: inbox.beats > beats, 60, lambda: podling("status"))
    podling("status", "--check=all")
    assert inbox.told() == ["+crash:web", "-crash:web"]

    podling("down", "--purge")
    podling("up", "--restore", backup)
    eventually(lambda: any(each["restored"] for each in inbox.messages), 60, lambda: "the news")
    podling("alert", "remove", inbox.url)
    podling("alert", "remove", f"{inbox.url}/beat")
    eventually(lambda: not alert_process.is_running(layout), 60, lambda: "the process to end")
    assert not layout.alerts.exists()


@pytest.mark.release
def test_a_new_fork_server_as_after_an_upgrade_gets_a_new_sender(
    podling: Shell, inbox: Inbox
) -> None:
    layout = begin(podling, inbox, "--nodes", "0")
    lock = layout.busy(alert_process.NAME)
    old = process_lock.holder(lock)
    process_lock.send(layout.lock("forkserver"), signal.SIGKILL)
    hears(inbox, "+process-stopped:")
    podling("up")
    eventually(lambda: process_lock.holder(lock) not in (old, None), 60, lambda: "a new process")
    hears(inbox, "-process-stopped:")
