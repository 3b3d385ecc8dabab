"""The command `podling clusters`."""

import json
import os
import shutil

from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.launcher.forking import process_lock
from podling.node.runtime.shim.isolation.credentials import register_cluster
from tests.podling.cluster.state.sample import CLUSTER


def make(root):
    layout = Layout(root)
    layout.create()
    cluster_file.save(CLUSTER, layout.cluster_file)
    return layout


def test_all_known_clusters_are_listed_with_their_states(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PODLING_KIND_DIR", str(tmp_path / "kinds"))
    monkeypatch.delenv("PODLING_DIR", raising=False)
    for name in ".podling", ".podling-kind/a", "kinds/b":
        make(tmp_path / name)
    whole, part, broken, gone = (make(tmp_path / n) for n in ("whole", "part", "broken", "gone"))
    for layout in whole, part, broken, gone:
        register_cluster(layout.root)
    broken.cluster_file.write_text("version: [")
    shutil.rmtree(gone.root)
    paths = [*map(whole.lock, CLUSTER.process_names), part.lock("node-1")]
    locks = [process_lock.take(path) for path in paths]
    try:
        for lock in locks:
            process_lock.name_holder(lock, process_lock.Holder(os.getpid(), None))
        listed = json.loads(CliRunner().invoke(main, ["clusters", "-o", "json"]).stdout)
        table = CliRunner().invoke(main, ["clusters"]).stdout
    finally:
        for lock in locks:
            os.close(lock)
    own = [each for each in listed if each["directory"].startswith(str(tmp_path))]
    assert [(each["name"], each["state"], each["replicas"], each["current"]) for each in own] == [
        ("broken", "damaged", None, False),
        ("default", "stopped", 1, True),
        ("kind-a", "stopped", 1, False),
        ("kind-b", "stopped", 1, False),
        ("part", "degraded", 1, False),
        ("whole", "running", 1, False),
    ]
    rows = [line.split() for line in table.splitlines()]
    assert ["*", "default", "stopped", "1", "1", str(tmp_path / ".podling")] in rows
    assert not gone.root.exists()
