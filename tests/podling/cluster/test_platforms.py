"""What a machine says about its pods' interpreters."""

import sys

import msgspec

from podling.cluster import platforms
from tests.podling.deploy.packing.made_projects import write


def test_it_has_the_pythons_that_a_node_finds_and_survives_json(tmp_path, monkeypatch):
    programs = {"bin/python3.2": "Python 3.2.1", "bin/python3.3": "a shim", "bin/node": "8.1.0 57"}
    write(tmp_path, {name: f"#!/bin/sh\necho {it}" for name, it in programs.items()})
    write(tmp_path, {"lib/python3.2/os.py": ""})
    for name in programs:
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    own = platforms.own()
    assert own.pythons[0] == f"python3.{sys.version_info.minor}"
    assert "python3.2" in own.pythons and "python3.3" not in own.pythons
    assert (own.version_of("python3.2"), own.node, own.node_abi) == ("3.2.1", "8.1.0", "57")
    assert msgspec.json.decode(msgspec.json.encode(own), type=platforms.Platform) == own
