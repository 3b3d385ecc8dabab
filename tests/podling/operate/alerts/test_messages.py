"""What an alert's message contains, and what it must leave out."""

import json

from podling.diagnosis import local_volumes, volume_safety
from podling.diagnosis.findings import Diagnosis, Finding, Subject
from podling.diagnosis.network.seen import ONLY_A_KUBELET
from podling.diagnosis.problems import NOT_CHECKED, OTHER, Problem, Trouble
from podling.launcher.checks import early_warnings
from podling.operate.alerts import messages
from podling.operate.alerts.check_results import summarize
from podling.operate.alerts.notifier import Notification
from tests.podling.diagnosis.placed_volumes import NOW, volume

DB, WEB = (Subject("Deployment", "shop", name) for name in ("db", "web"))


def examined(problems=(), notes=(), findings=(), not_checked=(), concerns=()):
    return summarize(problems, notes, Diagnosis(findings, not_checked), concerns, "vm1")


def of_machine(cause, name):
    return Trouble(cause, "Machine", "", name)


def test_an_alert_names_causes_and_objects_but_omits_details_that_may_be_secret():
    found = examined(
        [Problem.of_machine("disk-full", "", "hunter2"), "hunter2"],
        ["a plain note"],
        [Finding("crash", DB, "hunter2", "hunter2", ("hunter2",))],
    )
    message = messages.of(Notification(found.troubles, frozenset({OTHER, NOT_CHECKED})), "vm2")
    assert "hunter2" not in json.dumps(message)
    assert message["text"].splitlines() == [
        "Podling on `vm2`:",
        "Wrong: `disk-full` of `Machine vm1`",
        "Wrong: `crash` of `Deployment shop/db`",
        "Was wrong, and is right again: `cluster-problem` of `Cluster`",
        "Right again: `not-checked` of `Cluster`",
        "For the details and remedies, run `podling status`.",
    ]
    assert {"cause": "crash", **DB._asdict()} in message["firing"]


def test_a_name_in_an_alert_cannot_inject_chat_mentions_or_markup():
    name = "`<!channel> @all\n*[a](b)*&"
    message = messages.of(
        Notification(frozenset({Trouble("crash", "Role", "shop", name)})), "@here"
    )
    assert message["text"].splitlines()[:2] == [
        "Podling on `?here`:",
        "Wrong: `crash` of `Role shop/???channel???all???a??b???`",
    ]
    assert message["firing"][0]["name"] == name


def test_an_alert_about_many_problems_is_truncated_and_lists_machines_first():
    crashes = (Trouble("crash", "Pod", "shop", str(number)) for number in range(999))
    message = messages.of(
        Notification(frozenset({of_machine("machine-lost", "vm3"), *crashes})), "vm1"
    )
    lines = message["text"].splitlines()
    assert "vm3" in lines[1] and lines[11] == "Wrong: 990 more" and message["omitted"] == 900


def test_an_alert_is_not_resolved_while_its_object_cannot_be_checked():
    cause = Finding("crash", DB, "", "", affects=frozenset({WEB}))
    found = examined([Problem.of_machine("machine-lost", "vm3", "")], findings=[cause])
    assert not found.clears(Trouble("crash", *WEB))
    assert not found.clears(of_machine("disk-full", "vm3"))
    assert found.clears(of_machine("disk-full", "vm2"))


def test_a_check_that_could_not_run_raises_an_alert_unless_the_node_does_not_support_it():
    assert examined(not_checked=["not checked: a log: no response"]).troubles == {NOT_CHECKED}
    assert not examined(not_checked=[f"not checked: ports: {ONLY_A_KUBELET}"]).troubles


def test_a_late_copy_of_a_volume_keeps_its_alert_firing_until_a_recent_copy_exists():
    def of(stored):
        given = volume_safety.Situation(local_volumes.among([stored]), {"node-a", "node-b"}, NOW)
        concerns = volume_safety.concerns(given)
        return examined(notes=[each.sentence for each in concerns], concerns=concerns)

    late = Trouble("late-copy", "PersistentVolumeClaim", "shop", "data")
    assert of(volume(moment=NOW - 600)).troubles == {late}
    assert not of(volume(holder="")).troubles and not of(volume(holder="")).clears(late)
    assert of(volume()).clears(late)


def test_a_disk_with_little_free_space_raises_an_alert_before_it_is_full():
    free = {"": 500 << 20, "full": 1 << 20, "roomy": 2 << 30, "silent": None}
    found = examined(notes=early_warnings.low_disks(free))
    assert found.troubles == {of_machine("disk-full", "vm1")}


def test_a_warning_names_the_machines_that_serve_ingresses_on_different_ports():
    (note,) = early_warnings.different_ports({"vm1": True, "vm2": False, "old": None})
    assert note.startswith("vm2 serves Ingresses on ports 10080 and 10443, unlike vm1 on 80")
    assert "Run on vm2: sudo sysctl net.ipv4.ip_unprivileged_port_start=80 | sudo tee" in note
    assert not list(early_warnings.different_ports({"vm1": False, "vm2": False, "old": None}))
