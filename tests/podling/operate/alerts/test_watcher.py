"""Watchers and commands against a real API. Only the checks and the webhooks are scripted."""

import asyncio

import pytest
from click.testing import CliRunner

from podling.cli.operating.alert import alert
from podling.cluster.clients.admin_client import AdminClient
from podling.diagnosis.problems import NO_QUORUM, Trouble
from podling.kube import kinds
from podling.operate.alerts import records
from podling.operate.alerts.check_results import CheckResult
from podling.operate.alerts.records import Records, Settings, Webhook
from podling.operate.alerts.watcher import Watcher, WatcherIdentity
from tests.inbox import SECRET

CRASH = Trouble("crash", "Deployment", "shop", "web")
LEASE = "kube-controller-manager"
LEDGER = kinds.CONFIG_MAP.path(records.NAMESPACE, records.SECRET)


class SteppedLoop(asyncio.SelectorEventLoop):
    now = 0.0

    def time(self):
        return self.now


class Stage:
    def __init__(self, served, loop):
        self.served, self.loop = served, loop
        client = AdminClient.of(served.layout)
        self.api = Records(lambda: client)
        webhooks = Webhook("chat", "chat"), Webhook("beat", "beat", is_heartbeat=True)
        self.api.save_settings(Settings(webhooks=webhooks), "")
        self.troubles, self.told, self.beats = set(), [], 0

    def lead(self, name):
        path = kinds.LEASE.path(records.NAMESPACE)
        if self.api.leader():
            self.served.api.call("DELETE", f"{path}/{LEASE}")
        lease = {"metadata": {"name": LEASE}, "spec": {"holderIdentity": name}}
        self.served.api.call("POST", path, lease)

    def watcher(self, name="", cluster_id="1"):
        identity = WatcherIdentity(name, cluster_id, {name} if name else None)
        return Watcher(self.served.layout, identity, self.api, self._examine, self._call)

    def run(self, *watchers):
        """Let a minute pass, and return what was told."""
        for _ in range(3):
            self.loop.now += 30
            assert all(self.loop.run_until_complete(each.look()) for each in watchers)
        told, self.told = self.told, []
        return told

    def _examine(self):
        return CheckResult(frozenset(self.troubles))

    async def _call(self, url, message):
        if url == "beat":
            self.beats += 1
            return ""
        words = [f"+{each['cause']}" for each in message["firing"]]
        words += [f"-{each['cause']}" for each in message["resolved"]]
        self.told.append(" ".join([message["sender"], *words, *["restored"] * message["restored"]]))
        return ""


@pytest.fixture
def stage(served):
    with asyncio.Runner(loop_factory=SteppedLoop) as runner:
        yield Stage(served, runner.get_loop())


def test_only_the_leader_sends_an_alert_and_its_successor_resolves_it(stage):
    watchers = stage.watcher("a"), stage.watcher("b")
    stage.lead("a")
    stage.troubles = {CRASH}
    assert stage.run(*watchers) == ["a +crash"]
    stage.lead("b")
    assert stage.run(*watchers) == [] and not stage.beats
    stage.troubles = set()
    assert stage.run(*watchers) == ["b -crash"] and stage.beats == 1


def test_a_former_leader_does_not_repeat_an_alert_that_another_has_sent(stage):
    first, second = stage.watcher(), stage.watcher()
    stage.run(first)
    stage.troubles = {CRASH}
    assert stage.run(second) + stage.run(first) == [" +crash"]


def test_heartbeats_are_sent_less_often_than_the_checks_run(stage):
    stage.run(stage.watcher())
    assert stage.beats == 2


def test_alerts_are_not_resolved_while_there_is_no_quorum(stage):
    stage.troubles = {CRASH}
    stage.run(watcher := stage.watcher())
    stage.troubles = {NO_QUORUM}
    assert stage.run(watcher) == [" +not-checked"]


def test_a_machine_that_restarts_without_a_quorum_alerts_about_that_only_once(stage):
    assert stage.run(stage.watcher("a")) == []
    stage.served.front.close()
    stage.troubles = {NO_QUORUM, CRASH}
    assert stage.run(stage.watcher("a")) == ["a +no-quorum"]
    assert stage.run(stage.watcher("a")) == []
    stage.troubles = None  # The checks raise.
    assert stage.run(stage.watcher("a")) == []
    stage.served.front.open()
    assert stage.run(stage.watcher("a")) == ["a -no-quorum"] and not stage.beats
    assert stage.served.layout.alerts.stat().st_mode & 0o077 == 0


def test_checks_that_crash_stop_the_heartbeat_and_raise_an_alert(stage):
    stage.troubles = None
    assert stage.run(stage.watcher()) == [" +not-checked"] and not stage.beats


@pytest.mark.parametrize(("status", "told"), [(500, [" +crash"]), (409, [])])
def test_a_failure_to_store_the_alert_state_holds_back_alerts_only_if_it_is_a_write_conflict(
    stage, status, told
):
    stage.run(watcher := stage.watcher())
    stage.served.front.answers[f"PUT {LEDGER}"] = status, {}
    stage.troubles = {CRASH}
    assert stage.run(watcher) + stage.run(watcher) == told


def test_webhooks_are_told_that_the_cluster_was_restored(stage):
    stage.troubles = {CRASH}
    stage.run(stage.watcher())
    stage.troubles = set()
    assert stage.run(stage.watcher(cluster_id="2")) == [" restored"]


def test_removing_the_last_webhook_deletes_the_stored_state_of_alerts(stage):
    stage.run(watcher := stage.watcher())
    stage.api.save_settings(Settings(), stage.api.settings()[1])
    stage.loop.run_until_complete(watcher.run(lambda: True))
    assert not stage.served.layout.alerts.exists() and not stage.api.shared()[1]


def test_the_alert_commands_never_print_the_secret_part_of_a_webhook_url(served, inbox):
    def run(*arguments, status=0):
        result = CliRunner().invoke(alert, arguments, obj=served.layout)
        said = f"{result.output}{result.exception or ''}"
        assert result.exit_code == status and SECRET not in said, said
        return said

    url = inbox.url.replace("//", f"//me:{SECRET}@")
    assert "no webhook" in run("list") and "no webhook" in run("test", status=1)
    assert "must begin with" in run("add", SECRET, status=2)
    assert run("add", url) == run("add", url)
    run("add", "--heartbeat", inbox.url)
    _, first, second = (line.split() for line in run("list").splitlines())
    assert first[1:] == [inbox.url.replace(SECRET, "..."), "alerts", "-"]
    assert run("test").count("delivered") == 2 and inbox.messages[0]["test"] and inbox.beats == 1
    inbox.status = 404
    assert "it answered 404" in run("test", status=1)
    assert "no such webhook" in run("remove", SECRET, status=1)
    run("remove", url)
    run("remove", second[0])
    assert records.SECRET not in served.api.names(kinds.SECRET)
