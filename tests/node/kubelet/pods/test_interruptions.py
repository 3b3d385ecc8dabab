from podling.node.kubelet.pods.interruptions import Interruptions
from tests.node.kubelet.builders import exited, running


def test_an_interrupted_container_is_remembered_for_as_long_as_it_exists(tmp_path):
    root = tmp_path / "node/kubelet"
    assert Interruptions(root).ids == set()
    Interruptions(root).add_running([running("a"), running("b"), exited("c")])
    Interruptions(root).add_running([running("d"), exited("b"), exited("c")])
    assert Interruptions(root).ids == {"b-0", "d-0"}
    # The next release reads this file after an upgrade.
    assert (root / "interrupted").read_text() == "b-0\nd-0\n"


def test_a_disk_that_cannot_be_written_does_not_keep_a_node_from_halting(tmp_path):
    (tmp_path / "file").touch()
    interruptions = Interruptions(tmp_path / "file")
    interruptions.add_running([running()])
    assert interruptions.ids == {"app-0"}
