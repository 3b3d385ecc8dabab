"""The files of leases keep their meaning, and a damaged one lets nothing start."""

from pathlib import Path

from podling.node import lease_files
from podling.node.lease_files import Held, LeaseFile, Stage

FORMAT_1 = Path(__file__).parents[1] / "releases/formats/lease-file-1"
FOLDER = "local.podling.io/node-b/data"


def test_a_file_of_format_1_is_read_and_changed_in_place(tmp_path):
    (path := lease_files.path_of(tmp_path, FOLDER)).parent.mkdir(parents=True)
    FORMAT_1.copy(path)
    with LeaseFile(tmp_path, FOLDER) as file:
        assert file.read() == Held("order-1", "node-a", 30.0, 2, Stage.ALONE)
        assert file.lets_start()
        file.enter(Stage.HELD)
        assert not file.lets_start()
        assert path.stat().st_size == FORMAT_1.stat().st_size
        path.write_text("[")
        assert file.read().stage is Stage.SURRENDERED
