"""The logs of the view Workloads lose no line without a note."""

import asyncio
import contextlib
from functools import partial

import pytest

from podling.kube.client import kubeconfig
from podling.tools.harness.handle import KubectlError
from podling.tools.ui import session
from podling.tools.ui.views import workloads
from podling.tools.ui.views.workloads import log_lines
from podling.tools.ui.views.workloads.log_lines import RESTARTED, Mark, Sequel
from podling.tools.ui.views.workloads.logs import EARLIER, TAIL_LINES
from tests import manifests
from tests.waiting import eventually


def picked(mark, *times, start=""):
    lines = [(time, f"line {time}") for time in times]
    return [text for _, text, _ in Sequel(mark, "gap", start).pick(lines)]


def test_a_stream_goes_on_after_the_last_line_also_among_lines_of_one_time():
    mark = Mark()
    assert picked(mark, "1", "2", "2", start="cut") == ["cut", "line 1", "line 2", "line 2"]
    assert picked(mark, "1", "2", "2", "2", "3", "1", start="cut") == ["line 2", "line 3", "line 1"]
    assert picked(mark, "3") == []


def test_a_stream_without_the_last_line_is_another_run():
    mark = Mark("2", 1)
    assert picked(mark) == []
    assert picked(mark, "3", "4", start="cut") == ["gap", "cut", "line 3", "line 4"]


def test_a_gap_says_whether_lines_may_be_missing():
    gap = log_lines.gap
    assert gap(0, was_broken=False) == gap(1, was_broken=True) == RESTARTED
    assert "missing" in gap(0, was_broken=True)
    assert "restarted 2 times" in gap(2, was_broken=False)


@pytest.mark.e2e
@pytest.mark.release
async def test_short_runs_are_shown_whole_and_each_restart_is_marked(podling_namespace):
    """Each run waits for the test, except the third, which ends at once."""
    script = """run=$(ls /mark | grep -c run); touch /mark/run$run; seq 301 | sed "s/^/$run /"
        [ $run = 2 ] || until [ -e /mark/end$run ]; do sleep 0.1; done; exit 3"""
    pod = manifests.pod(
        "job",
        image="busybox",
        command=["sh", "-c", script],
        volumeMounts=[{"name": "mark", "mountPath": "/mark"}],
        volumes=[{"name": "mark", "emptyDir": {}}],
        terminationGracePeriodSeconds=1,
    )
    podling_namespace.apply(pod)
    podling_namespace.wait_for("pod/job", "Ready", timeout=90)
    logged = partial(podling_namespace.kubectl, "logs", "job")
    eventually(lambda: "0 301" in logged(), 60, logged)
    wanted = {
        "ns": podling_namespace.name,
        "uid": podling_namespace.get("pod/job")["metadata"]["uid"],
    }
    shown = []
    async with (
        asyncio.timeout(200),
        session.opened(kubeconfig.load(podling_namespace.kubeconfig), None) as opened,
        contextlib.aclosing(workloads.endpoints(opened).feeds["logs"](wanted)) as batches,
    ):
        async for batch in batches:
            texts = [line["text"] for line in batch["lines"]]
            shown += texts
            if "3 301" in texts:
                break
            for run in (run for run in (0, 1) if f"{run} 301" in texts):
                with contextlib.suppress(
                    KubectlError
                ):  # The container may end before `touch` does.
                    podling_namespace.kubectl("exec", "job", "--", "touch", f"/mark/end{run}")
    runs = [[f"{run} {n}" for n in range(1, 302)] for run in range(4)]
    later = [line for run in runs[1:] for line in (RESTARTED, *run)]
    assert shown == [EARLIER, *runs[0][-TAIL_LINES:], *later]
