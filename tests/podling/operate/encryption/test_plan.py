import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.cluster.errors import LauncherError
from podling.controlplane.apiserver.encryption.configuration import PLAIN, Key, Keys, Provider
from podling.operate.encryption import plan
from tests.controlplane.apiserver.encryption import files

MACHINES, SECRETS = "abc", 2
STEPS = 3 * len(MACHINES) + SECRETS


def key(number):
    return Provider(aesgcm=Keys((Key(f"key-{number}", bytes(32)),)))


def steps(machines, stored, new):
    """Carry out a rotation, and yield after each single write."""
    rotation = plan.rotation(dict(machines), new)
    for wanted in (rotation.reading, dict.fromkeys(MACHINES, rotation.writing)):
        for name in MACHINES:
            machines[name] = wanted[name]
            yield
    for secret in range(SECRETS):
        stored[secret] = new
        yield
    for name in MACHINES:
        machines[name] = rotation.final
        yield


@given(st.lists(st.integers(0, STEPS), max_size=4), st.sampled_from(MACHINES))
def test_after_any_interruptions_all_replicas_read_what_any_of_them_writes(cuts, busy):
    machines, stored = dict.fromkeys(MACHINES, (PLAIN,)), [PLAIN] * SECRETS
    for number, cut in enumerate([*cuts, STEPS]):
        for _ in zip(range(cut), steps(machines, stored, key(number)), strict=False):
            needed = {*stored, *(own[0] for own in machines.values())}
            assert all(needed <= set(own) for own in machines.values())
            stored[0] = machines[busy][0]  # A client writes meanwhile.
    assert {*stored, *(own[0] for own in machines.values())} == {key(len(cuts))}


def test_a_key_is_gone_after_two_rotations():
    first = plan.rotation({"a": (PLAIN,)}, key(1)).final
    assert first == (key(1), PLAIN)
    assert plan.rotation({"a": first}, key(2)).final == (key(2), key(1))


def test_a_file_that_covers_more_than_secrets_is_left_alone():
    text = files.text(files.entry(files.static("aesgcm"), resources=["secrets", "configmaps"]))
    with pytest.raises(LauncherError, match="covers more than Secrets"):
        plan.providers_of(text, "vm1")
