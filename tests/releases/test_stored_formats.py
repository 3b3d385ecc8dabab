"""Single files that a release has written keep their meaning. These tests start no cluster."""

import json
from pathlib import Path

import pytest

from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.controlplane.wal import set_aside, successor
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.position_file import PositionFile
from podling.controlplane.wal.segments import Identity
from podling.node.images import packed_names
from podling.node.images.image_store import ImageStore
from podling.node.images.overlay import Overlay
from podling.node.images.shared_store import COPY, ENTERED, OFFERED, SharedStore
from podling.node.runtime.packed_label import Label
from podling.node.substitute_log import SubstituteLog
from podling.operate.images import catalogue
from podling.tools.explore.planning import continuation
from podling.traffic.ports.moved_ports import MovedPorts
from tests.releases import RELEASES, unpack
from tests.releases.record import FAILED_SCHEDULE, NETWORK, PASSED_SCHEDULE

since_marks = pytest.mark.parametrize(
    "release",
    sorted(n for n, p in RELEASES.items() if (p / "marks.tar.gz").exists()),
    indirect=True,
)
"""For the formats that began in the same release as the marks of shared images."""


# All of these formats began in the same release.
@pytest.fixture(params=sorted(n for n, p in RELEASES.items() if (p / "layers.tar.gz").exists()))
def release(request):
    return RELEASES[request.param]


@pytest.fixture
def layout(release, tmp_path):
    return Layout(unpack(release / "cluster.tar.gz", tmp_path))


@pytest.fixture
def store(release, tmp_path):
    return ImageStore(unpack(release / "layers.tar.gz", tmp_path) / "images")


def test_only_the_writable_mapping_is_writable(layout):
    table = ImageTable(layout)
    assert (Path(table["shop:1"].project).name, table["shop:1"].writable) == ("shop", True)
    assert not table["keeper:1"].writable


def test_the_catalogue_of_shared_images_keeps_its_entries_and_removals():
    read = catalogue.decode((Path(__file__).parent / "formats/shared-images-1.json").read_text())
    entry = read.images["docker.io/library/web:1"]
    assert (entry.manifest.size, entry.machine, entry.platform) == (400, "vm1", "linux/amd64")
    assert read.was_removed("docker.io/library/old:1")


@since_marks
def test_the_marks_of_shared_images_say_where_each_came_from(release, tmp_path):
    store = SharedStore(unpack(release / "marks.tar.gz", tmp_path) / "images")
    marks = {"own": "", "offered": OFFERED, "entered": ENTERED, "copy": COPY}
    found = {name: held.mark for name, held in store.held().items()}
    assert found == {f"example.com/{name}:1": mark for name, mark in marks.items()}


@since_marks
def test_a_packed_project_keeps_its_label_and_its_files(layout):
    store = SharedStore(layout.image_store)
    (name,) = filter(packed_names.is_packed, store.held())
    image = store.find(name)
    assert list(Label.of(store.blob(image.id).read_bytes()).paths) == ["/serve"]
    assert Overlay(image.layers).file("app/note").read_text() == "kept"


@since_marks
def test_the_last_settings_stand_in_for_damaged_ones(layout):
    settings, warnings = cluster_file.load(layout.cluster_file), []
    layout.cluster_file.write_text("")
    assert cluster_file.load_or_copy(layout.cluster_file, warnings.append) == settings
    assert len(warnings) == 1


def test_a_moved_port_stays_moved_for_its_protocol(layout):
    ports = MovedPorts(layout.moved_ports, f"{NETWORK}.0.1", lambda *_: False, lambda: 0.0)
    assert ports.recorded() == [(8080, "TCP")]
    assert ports.actual(f"{NETWORK}.1.2", 8080, "TCP") == 18080
    assert ports.actual(f"{NETWORK}.1.2", 8080, "UDP") == 8080


def test_the_log_of_substitutes_tells_stand_ins_from_unknown_images(release, layout):
    # Later releases note a stand-in that fits its tag in another log.
    has_fitting = release.name in ("b2aa0b54", "42653ee9", "fec184f9")
    fitting = {("busybox", True)} if has_fitting else set()
    assert SubstituteLog(layout.substitute_log).read() == {("unknown:1", False), *fitting}


def test_a_layer_without_a_manifest_is_held_until_its_container_is_gone(store, tmp_path):
    (holder,) = store.folder.glob("holders/*")
    recorded = Path(json.loads(holder.read_text())["record"])  # The path is absolute.
    holder.write_text(holder.read_text().replace(str(recorded.parent), str(tmp_path)))

    # A holder that is not understood would keep this image's layers too.
    store.remove(store.find("deleting:1"))
    assert [path.name for path in store.folder.glob("layers/*/*")] == ["held"]

    (tmp_path / recorded.name).unlink()
    store.sweep(now=0)
    assert not list(store.folder.glob("layers/*"))


def test_the_listed_deletions_of_a_layer_hide_the_files_below(store):
    assert store.damaged() == []
    top, lower = store.find("deleting:1").layers
    assert (top / ".wh..wh.deletions").is_file()
    paths = "etc/gone", "etc/kept", "opaque/old", "opaque/new"
    assert list(filter(Overlay([top, lower]).file, paths)) == ["etc/kept", "opaque/new"]


def test_a_report_of_the_explorer_says_what_was_tried_and_what_failed(release):
    earlier = continuation.load(release / "explore-report.json")
    assert sorted(earlier.tried) == [PASSED_SCHEDULE, FAILED_SCHEDULE]
    assert earlier.failed == (FAILED_SCHEDULE,)


def test_a_repaired_replica_keeps_its_new_id_its_position_and_its_note():
    disk, directory = OsDisk(), Path(__file__).parent / "formats/repaired-1"
    assert successor.current_id(disk, directory, 0xA) == 0xB
    positions = PositionFile(disk, directory / "replica-1.position.1", Identity(0xC1, 0xB), 5)
    assert positions.read() == (0xB, (3, 900))
    (it,) = set_aside.repairs(disk, directory)
    assert (it.time, it.problem, it.method) == (1_800_000_000, "the log is gone", "rejoined")
