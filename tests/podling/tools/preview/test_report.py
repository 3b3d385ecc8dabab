"""A report as text and as JSON."""

import pytest

from podling.kube import kinds
from podling.tools.preview.report import Report
from podling.tools.preview.secrecy import Secrecy
from tests.podling.tools.preview.states import compared, controlled_by, item, with_pod


def secret(password):
    return item(kinds.SECRET, "db", stringData={"password": password})


def test_no_change_is_one_line():
    assert str(compared({}, {})) == "Objects: no change. Pods: no change."


def test_the_text_and_the_json_have_every_change():
    report = compared(secret("old one") | with_pod("a"), secret("new one"))
    report.not_imitated = ["Nothing ran."]
    assert str(report).splitlines() == [
        "Objects:",
        "  changed Secret default/db",
        '    stringData.password: "(hidden)" -> "(hidden)"',
        "",
        "Pods:",
        "  Pod default/a: 1 pod deleted (a)",
        "    because the Pod is deleted",
        "",
        "Not imitated:",
        "  Nothing ran.",
        "",
        "Objects: 1 changed. Pods: 1 deleted.",
    ]
    data = report.to_json()
    assert [each["object"]["name"] for each in data["objects"]] == ["db"]
    assert [(each["action"], each["workload"]["kind"]) for each in data["pods"]] == [
        ("deleted", "Pod")
    ]
    assert (data["warnings"], data["notImitated"]) == ([], ["Nothing ran."])


@pytest.mark.parametrize(("count", "end"), [(10, "9)"), (11, "9, ...)")])
def test_only_ten_pods_are_named(count, end):
    before = {}
    for name in "0123456789x"[:count]:
        before |= with_pod(name, metadata=controlled_by(kinds.JOB))
    assert f"{count} pods deleted (0, 1, 2, 3, 4, 5, 6, 7, 8, {end}\n" in str(compared(before, {}))


def test_old_and_new_secrets_are_hidden_in_objects_pods_and_warnings():
    condition = {"type": "PodScheduled", "status": "False", "message": "no node has new-password"}
    before = secret("old-password") | with_pod("a", hostname="old-password")
    after = secret("new-password")
    after |= with_pod("a", uid="2", conditions=[condition], hostname="new-password")
    report = compared(before, after)
    assert 'because spec.hostname: "(hidden)" -> "(hidden)"' in str(report)
    assert "Warnings:\n  Pod default/a: 1 pod cannot be scheduled: no node has (hid" in str(report)
    assert "-password" not in f"{report} {report.to_json()}"


def test_a_report_cannot_be_read_before_it_is_filled():
    with pytest.raises(AttributeError, match="only after the `with` block"):
        _ = Report().interrupted


def test_a_config_map_that_repeats_a_secret_does_not_show_it():
    secret = item(kinds.SECRET, "db", data={"password": "aHVudGVyMjI="})
    before, after = (item(kinds.CONFIG_MAP, "a", data={"url": each}) for each in ("", "x:hunter22"))
    (change,) = compared(secret | before, secret | after).objects
    assert [each.new for each in change.fields] == ["x:(hidden)"]


def test_a_secret_that_neither_state_has_is_hidden_too():
    report = Report()
    before, after = (item(kinds.CONFIG_MAP, "a", data={"url": each}) for each in ("", "hunter22"))
    report.fill(before, after, Secrecy(secret("hunter22")))
    assert "hunter22" not in str(report)
