"""What a release leaves outside of a whole cluster keeps its meaning."""

import shutil
import subprocess

import pytest

from podling.cluster import ownership
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file, faults
from podling.node.runtime.official_images.catalogue import IMAGES
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.runtime.shim.isolation import credentials
from podling.node.substitute_log import SubstituteLog
from podling.tools.drill import scenario
from tests.releases.record import HERE


@pytest.fixture(params=sorted(HERE.glob("*/leftovers.tar.gz")), ids=lambda path: path.parent.name)
def left(request, tmp_path):
    subprocess.run(["tar", "-xzf", request.param, "--no-same-owner", "-C", tmp_path], check=True)
    return tmp_path


@pytest.mark.parametrize(("name", "is_real"), [("stand-in", False), ("real", True)])
def test_a_kept_volume_stays_with_whichever_wrote_it(left, name, is_real):
    written = WrittenVolumes(left / "cluster/data/volumes")
    volume = str(left / "cluster/data/volumes" / name)
    assert written.is_of_real_image(volume) == is_real
    assert written.is_of_stand_in(volume, IMAGES["postgres"], is_stored=True) != is_real


def test_the_mark_alone_shows_that_kept_volumes_are_podling_s(left):
    (record,) = left.glob("cluster/data/volumes/.stand-ins-*")
    shutil.rmtree(record)
    assert ownership.foreign_file(left / "cluster") is None
    (left / "cluster" / ownership.KEPT_VOLUMES).unlink()
    assert ownership.foreign_file(left / "cluster")


def test_a_linked_cluster_is_hidden_from_the_others(left, monkeypatch):
    (link,) = (path for path in (left / "home").rglob("*") if path.is_symlink())
    moved = left / link.readlink().name  # The link is absolute.
    link.unlink()
    link.symlink_to(moved)
    (moved / "pki").mkdir()
    monkeypatch.setenv("HOME", str(left / "home"))
    assert str(left / "cluster/pki") in credentials.of_other_clusters("")


@pytest.mark.parametrize("path", sorted(HERE.glob("*/drill.yaml")))
def test_a_drill_scenario_that_the_release_has_run_is_read(path):
    read = scenario.load(path, {})
    assert (read.namespace, read.check, read.request_timeout) == ("drilled", "true", 30)


def test_a_drill_scenario_with_requests_and_a_check_in_a_pod_is_read():
    read = scenario.load(HERE / "formats/drill-scenario-1-requests.yaml", {})
    assert (read.in_pod, read.require_all) == ("busybox", True)
    assert read.requests()[1].data == '{"item": 1}'
    (shared,) = scenario.load(HERE / "formats/drill-scenario-1-body.yaml", {}).requests()
    assert (shared.source, shared.data) == ("PUT http://web/", "item=1")


def test_settings_that_only_restored_and_strict_clusters_store_are_read():
    cluster = cluster_file.load(HERE / "formats/cluster-1-real-images.yaml")
    assert cluster.real_images.split() == ["docker.io/library/postgres:17", "example.com/loaded:1"]
    assert not cluster.lenient_pods


@pytest.mark.parametrize("path", sorted(HERE.glob("*/faults.json")))
def test_a_silent_kill_stays_silent(path, tmp_path):
    (tmp_path / "run").mkdir()
    shutil.copy(path, tmp_path / "run")
    found = faults.load(Layout(tmp_path)).faults
    assert [fault.target for fault in found if fault.is_silent_kill] == ["node-1"]


def test_a_writable_mapping_is_read_and_written_in_its_format(tmp_path):
    stored = HERE / "formats/images-4.yaml"
    layout = Layout(tmp_path)
    layout.create()
    shutil.copy(stored, layout.images)
    table = ImageTable(layout)
    assert table["shop"].writable
    table.add("shop", table["shop"])
    assert layout.images.read_text() == stored.read_text()


def test_the_log_of_substitutes_is_read():
    found = SubstituteLog(HERE / "formats/substitutes.1.jsonl").read()
    assert found == {("busybox", True), ("example.com/shop:1", False)}
