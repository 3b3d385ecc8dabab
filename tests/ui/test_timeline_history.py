"""What the timeline makes of the trace's records."""

import asyncio
import pickle

from podling.tools.ui.views.timeline import document
from podling.tools.ui.views.timeline import history as limits
from podling.tools.ui.views.timeline.following import Follower
from podling.tools.ui.views.timeline.history import History
from podling.tools.ui.views.timeline.summaries import difference


def state(kind, name, owner=None, api="v1", **content):
    owners = {"ownerReferences": [{"uid": owner, "controller": True}]} if owner else {}
    metadata = {"name": name, "namespace": "default", "uid": name, **owners}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **content}


def write(history, revision, old, new):
    action = "updated" if old and new else "created" if new else "deleted"
    history.add_write({"revision": revision, "index": 0, "action": action, "old": old, "new": new})
    return history.get(str(revision))


def writer(revision, *causes, **fields):
    return {"revision": revision, "time": 5.0, "causes": causes, "user": "u", **fields}


def test_a_chain_is_inferred_from_owners_and_earlier_writes():
    history = History()
    small, large = (state("Cache", "c", spec={"size": size}) for size in (1, 2))
    pod = state("Pod", "p", "c", spec={})
    bound = pod | {"spec": {"nodeName": "n"}}
    endpoints = state("EndpointSlice", "e", endpoints=[{"targetRef": {"uid": "p"}}])
    ready = large | {"status": {"ready": 1}}
    steps = [(small, large), (None, pod), (pod, bound), (None, endpoints), (large, ready)]
    rows = [write(history, revision, *step).row for revision, step in enumerate(steps, 1)]
    assert [row["cause"] for row in rows] == ["", "1", "2", "3", "3"]
    assert all(row["inferred"] for row in rows)
    assert [rows[0]["summary"], rows[2]["summary"]] == ["spec.size: 1 → 2", "bound to n"]


def test_a_new_annotation_is_not_blamed_on_an_earlier_write():
    history, pod = History(), state("Pod", "p")
    write(history, 1, None, pod)
    annotated = pod | {"metadata": pod["metadata"] | {"annotations": {"a": "b"}}}
    assert write(history, 2, pod, annotated).row["cause"] == ""


def test_a_recorded_cause_wins_whether_it_comes_before_or_after_its_write():
    history = History()
    write(history, 1, None, state("Cache", "c"))
    write(history, 2, None, state("Pod", "other"))
    history.add_writer(writer(3, 1, 2, manager="kube-controller-manager", worker="cache"))
    early = write(history, 3, None, state("Pod", "p", "c")).row
    late = write(history, 4, state("Pod", "p", "c"), None).row
    seen = history.version
    history.add_writer(writer(4, manager="kubectl", command="kubectl delete"))
    assert (early["cause"], early["inferred"], early["writer"]) == ("1", False, "cache controller")
    assert (late["cause"], late["writer"]) == ("", "kubectl delete")
    assert history.rows_since(seen) == [late]


def test_repeated_and_malformed_records_are_ignored():
    history = History()
    for revision, new in ((1, state("Pod", "p")), (1, state("Pod", "p")), (2, {"metadata": 1})):
        write(history, revision, None, new)
    assert len(history.rows_since(0)) == 1


def test_heartbeats_displace_only_each_other_and_never_stand_out():
    history = History()
    write(history, 1, None, state("Pod", "p"))
    for revision in range(2, limits.ROUTINE_MAX + 12):
        times = ({"renewTime": str(revision + step)} for step in (0, 1))
        leases = [state("Lease", "l", api="coordination.k8s.io/v1", spec=each) for each in times]
        write(history, revision, *leases)
    assert len(history.rows_since(0)) == 1 + limits.ROUTINE_MAX
    assert history.oldest() == [1, 12]
    assert history.busiest() == []


def test_large_objects_are_bounded_by_their_size(monkeypatch):
    monkeypatch.setattr(limits, "BYTES_MAX", 3500)
    history = History()
    for revision in range(1, 11):
        write(history, revision, None, state("ConfigMap", "m", data={"k": "x" * 1000}))
    assert [row["revision"] for row in history.rows_since(0)] == [10, 9, 8]


def test_nothing_is_kept_about_objects_whose_writes_are_gone(monkeypatch):
    monkeypatch.setattr(limits, "WRITES_MAX", 10)
    history = History()

    def size_after(revisions):
        for revision in revisions:
            write(history, revision, None, state("Service", f"s{revision}", f"o{revision}"))
        return len(pickle.dumps(history._inference))

    assert size_after(range(1000, 1100)) == size_after(range(1100, 1500))


def test_a_difference_marks_the_lines_of_both_states():
    lines = difference({"a": 1, "b": 2, "c": 3}, {"a": 1, "b": 4, "c": 3, "d": 5})
    assert lines == [" a: 1", "-b: 2", "+b: 4", " c: 3", "+d: 5"]


def come_and_go(steps):
    """Return what keeps changing after pods with generated names were created (+) and deleted."""
    history = History()
    for revision, (sign, *suffix) in enumerate(steps, 1):
        pod = state("Pod", "web-" + "".join(suffix))
        pod["metadata"]["generateName"] = "web-"
        write(history, revision, *((None, pod) if sign == "+" else (pod, None)))
    return [(row["prefix"], row["count"]) for row in history.busiest()]


def test_objects_that_are_created_and_deleted_in_a_loop_stand_out_together():
    assert come_and_go(f"{sign}{n}" for n in range(8) for sign in "+-") == [("web-", 16)]


def test_scaling_and_replacing_older_objects_are_no_loop():
    assert come_and_go(f"{sign}{n}" for sign in "+-" for n in range(40)) == []
    assert come_and_go(f"{step}{n}" for n in range(40) for step in ("-old", "+new")) == []


def test_kinds_of_one_name_in_two_groups_are_counted_apart():
    history = History()
    for revision in range(1, limits.BUSY_WRITES + 1):
        api = "v1" if revision % 2 else "serving.knative.dev/v1"
        write(history, revision, *(state("Service", "s", api=api, spec={"n": n}) for n in (1, 2)))
    assert history.busiest() == []


async def test_an_export_has_all_writes_of_the_history_and_names_the_dropped_ones(monkeypatch):
    monkeypatch.setattr(limits, "WRITES_MAX", 3)
    monkeypatch.setattr(limits, "ROUTINE_MAX", 1)
    follower = Follower(session=None)
    assert (await document.content(follower, "title"))["leftOut"] == ""
    for revision, kind in enumerate(["ConfigMap"] * 5 + ["Event"] * 4, 1):
        write(follower.history, revision, None, state(kind, f"c{revision}", api="v1"))
    content = await document.content(follower, "title")
    assert [row["name"] for row in content["rows"]] == ["c5", "c4", "c3", "c9"]
    assert content["leftOut"] == (
        "This leaves out the oldest 2 writes and the oldest 3 heartbeats and Events."
    )


async def test_an_export_does_not_wait_for_other_work_after_each_write():
    follower = Follower(None)
    for revision in range(1, 301):
        made = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"c{revision}"}}
        made["metadata"]["uid"] = str(revision)
        record = {"revision": revision, "index": 0, "action": "create", "old": None, "new": made}
        follower.history.add_write(record)
    async with asyncio.TaskGroup() as tasks:
        exporting, turns = tasks.create_task(document.content(follower, "")), 0
        while not exporting.done():
            await asyncio.sleep(0)
            turns += 1
    assert len(exporting.result()["rows"]) == 300
    assert turns < 10
