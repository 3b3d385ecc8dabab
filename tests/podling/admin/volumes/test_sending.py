"""What the process that captures volumes writes."""

import io

from podling.admin.volumes import records, sending
from podling.admin.volumes.records import Begin, Block, End, Failed
from podling.cluster.layout import Layout


def test_a_volume_that_cannot_be_captured_fails_without_the_others(tmp_path, capsysbinary):
    (layout := Layout.at(tmp_path / "cluster")).create()
    (spool := layout.root / "run/capture/left by a kill").mkdir(parents=True)
    for name in "bc":
        (layout.volumes / name).mkdir(parents=True)
        (layout.volumes / name / "file").write_text(name)
    (links := layout.data("node-1") / "kubelet/pods/db/volumes").mkdir(parents=True)
    (links / "data").symlink_to(layout.volumes / "b")
    (processes := layout.shim_state("node-1") / "processes").mkdir(parents=True)
    (processes / "db.json").write_text("{]")

    sending._send(layout, dict.fromkeys("abc", 1.0))

    missing, damaged, *rest = records.decode(io.BytesIO(capsysbinary.readouterr().out).read)
    assert missing == Failed("a", "its directory is missing")
    assert (damaged.folder, "is damaged" in damaged.reason) == ("b", True)
    assert (type(rest[0]), rest[0].folder, rest[-2:]) == (Begin, "c", [Block(0, b"c"), End()])
    assert not spool.parent.exists()
