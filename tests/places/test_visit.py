"""The places are what they claim to be, and leave the machine as it was."""

import dataclasses
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.node.runtime.launched import marked
from tests.places import gateway
from tests.places.bundle import CHECKOUT
from tests.places.catalog import PLACES
from tests.places.visit import visit

pytestmark = pytest.mark.ci_root


LIVED_IN = [name for name, place in PLACES.items() if place.is_lived_in]


def run(script, *arguments):
    command = [sys.executable, "-m", "tests.places", *arguments, "sh", "-ec", script]
    return subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", [name for name in PLACES if name not in LIVED_IN])
def test_a_command_has_no_route_out_and_its_exit_status_is_passed_on(name):
    done = run("ip route; id -u; exit 7", name)
    assert (done.returncode, done.stdout) == (7, f"{PLACES[name].user}\n"), done.stderr


@pytest.mark.parametrize("name", LIVED_IN)
def test_a_lived_in_machine_has_overlayfs_a_gateway_and_servers_that_count_calls(name):
    script = f"""touch ~/file; stat -fc %T ~; ip route show default
        python tests/places/peer.py call 60 5432 127.0.0.9 ::1 {gateway.ADDRESS}"""
    done = run(script, name)
    assert done.stdout.startswith(f"overlayfs\ndefault via {gateway.ADDRESS} "), done.stderr
    assert (done.stdout.count("machine"), done.stdout.count("gateway")) == (4, 2)
    for protocol in ("tcp", "udp"):
        assert f"1 over {protocol} from 127.0.0.1 to 127.0.0.9 port 5432" in done.stderr
        assert f"1 over {protocol} from ::1 to ::1 port 5432" in done.stderr


def test_a_place_that_is_not_what_it_claims_is_refused():
    wrong = dataclasses.replace(PLACES["container-user"], user=0)
    with pytest.raises(AssertionError, match=r"but has .*chown"), visit(wrong):
        pass


def test_only_the_shared_directory_outlasts_a_visit(tmp_path):
    name = f"visit-{os.getpid()}"
    paths = [Path(top, name) for top in (tmp_path, "/etc", "/root", "/tmp", "/usr", CHECKOUT)]
    seconds = f"6000.{os.getpid()}"
    script = f"touch {' '.join(map(str, paths))}; setsid sleep {seconds} &"
    done = run(script, "--share", tmp_path, "container-root")
    assert done.returncode == 0, done.stderr
    assert [path for path in paths if path.exists()] == [tmp_path / name]
    assert not marked(f"sleep\0{seconds}")
