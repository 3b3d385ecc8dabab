"""The timeline as a file: from the command, and from the pytest plugin."""

import functools
import json
import re
import subprocess
from contextlib import closing

import pytest

from podling.cluster.errors import LauncherError
from podling.tools.ui.export_of_test import Recording
from podling.tools.ui.views.timeline import document
from tests.e2e.inner_pytest import inner_pytest
from tests.e2e.shell import PODLING

TESTS = """
import pytest

@pytest.fixture(scope="session")
def podling_prepare():
    return lambda cluster: cluster.kubectl("create", "configmap", "prepared")

def test_passes(podling_api):
    pass

def test_fails(podling_api):
    podling_api.kubectl("create", "deployment", "web", "--image=nginx")
    podling_api.wait_until_quiet(0.2)
    assert False

def test_fails_without_its_cluster(podling_api):
    identifier = podling_api.directory.name.removeprefix("fork-")
    podling_api._parent.api.control("DELETE", f"forks/{identifier}")
    assert False
"""


def embedded(page):
    return json.loads(re.search('id="content">(.*?)</script>', page)[1])


def test_data_cannot_end_its_element():
    data = {"title": "</script><!--<script>\u2028"}
    page = document.page(data).decode()
    assert embedded(page) == data
    assert (page.count("<script"), page.count("</script"), page.count("<!--")) == (2, 2, 0)
    assert not re.search(r"^(import|export) ", page, re.MULTILINE)


@pytest.mark.release
@pytest.mark.e2e
def test_each_failed_test_leaves_its_own_writes_with_their_causes(tmp_path):
    with inner_pytest(tmp_path, TESTS, "--podling-timeline", "timelines") as (inner, _):
        report = inner.stdout.read()
    assert "2 failed, 1 passed" in report
    assert "The timeline was not written" in report
    (file,) = (tmp_path / "timelines").iterdir()
    assert str(file) in report
    rows = embedded(file.read_text())["rows"]
    assert "prepared" not in {row["name"] for row in rows}
    created = {row["kind"]: row for row in rows if row["action"] == "created"}
    assert created["Deployment"]["writer"] == "kubectl create deployment"
    for kind, cause in (("ReplicaSet", "Deployment"), ("Pod", "ReplicaSet")):
        assert (created[kind]["cause"], created[kind]["inferred"]) == (created[cause]["id"], False)


@pytest.mark.release
@pytest.mark.e2e
def test_a_file_that_cannot_be_written_is_an_error_of_one_line(podling_api, tmp_path):
    place = ["--dir", podling_api.directory, "--kubeconfig", podling_api.kubeconfig]
    command = [PODLING, "ui", *place, "--export", tmp_path / "missing" / "timeline.html"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert re.fullmatch(r".*cannot write .*: No such file or directory\n", done.stderr)


@pytest.mark.release
@pytest.mark.e2e
def test_the_cluster_does_not_have_to_wait_for_a_slow_filter(podling_api, tmp_path):
    """The filter ends the cluster, which stands for any timeout that it could cause."""

    @functools.cache
    def end_cluster():
        identifier = podling_api.directory.name.removeprefix("fork-")
        podling_api._parent.api.control("DELETE", f"forks/{identifier}")

    def shown(obj):
        end_cluster()
        return obj | {"data": {}}

    names = {f"large-{number}" for number in range(30)}
    with closing(Recording(podling_api.api, podling_api.kubeconfig)) as recording:
        for name in names:  # They are more than the sockets' buffers hold.
            large = {"metadata": {"name": name}, "data": {"a": "private " * 100_000}}
            podling_api.api.request("POST", "/api/v1/namespaces/default/configmaps", large)
        with pytest.raises(LauncherError, match=r"an error in Podling \(KeyError\)$"):
            recording.export(tmp_path, "faulty", lambda obj: obj["private"])
        page = recording.export(tmp_path, "slow", shown).read_text()
        with pytest.raises(LauncherError, match="The writes could not be read"):
            recording.export(tmp_path, "late")
    assert names <= {row["name"] for row in embedded(page)["rows"]}
    assert "private private" not in page
