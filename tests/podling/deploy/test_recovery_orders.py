"""Which claims of a project get a standing order."""

import pytest

from podling.deploy import recovery_orders
from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Past
from podling.kube.objects import meta
from podling.kube.objects.standing_orders import WANTED
from tests.podling.deploy.reading.folders import Read

FILE = """
services:
  web: {image: nginx, volumes: [files:/files, ledger:/ledger]}
volumes:
  files:
  ledger: {x-podling: {recover_after: 'off'}}
"""


def read(tmp_path, more="", **choices):
    return Read(tmp_path, {"compose.yaml": FILE + more}, **choices)


def orders(objects):
    claims = (each for each in objects if key(each)[0] == CLAIM)
    return {meta.name(each): meta.annotations(each).get(WANTED) for each in claims}


@pytest.mark.parametrize(("option", "expected"), [("", "5m"), ("1m", "1m"), ("off", "off")])
def test_a_volume_beats_the_option_which_beats_the_file(tmp_path, option, expected):
    found = read(tmp_path, "x-podling: {recover_after: 5m}", recover_after=option)
    assert orders(found.objects.values()) == {"files": expected, "ledger": "off"}


def test_the_next_deploy_keeps_the_option(tmp_path):
    past = Past(read(tmp_path, recover_after="1m").project.settings)
    assert orders(read(tmp_path, past=past).objects.values())["files"] == "1m"


def test_a_duration_that_is_too_short_is_refused(tmp_path):
    with pytest.raises(ProjectError, match="`recover_after` must be `off`, or a duration of 10s"):
        read(tmp_path, "x-podling: {recover_after: 1s}")


def test_a_rollback_neither_withdraws_an_order_nor_brings_one_back(tmp_path):
    plain = [*read(tmp_path / "a").objects.values()]
    ordered = [*read(tmp_path / "b", recover_after="1m").objects.values()]
    for goal, current in (plain, ordered), (ordered, plain):
        assert [*recovery_orders.kept(goal, current)] == current


def test_a_deploy_names_the_volumes_that_would_wait(tmp_path):
    (note,) = recovery_orders.notes(Live("shop", {}), read(tmp_path).objects.values())
    assert "wait for you: files. " in note and "--recover-after" in note
    ordered = read(tmp_path, recover_after="1m").objects.values()
    assert not recovery_orders.notes(Live("shop", {}), ordered)
