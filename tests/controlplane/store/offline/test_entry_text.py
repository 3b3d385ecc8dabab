"""How `podling store` shows the commands in a log."""

import pytest

from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.replica.members.membership import Member, Membership, configuration_of
from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store.entry_subjects import subject
from podling.controlplane.store.machine import commands
from podling.controlplane.store.offline.entry_text import (
    describe_command,
    describe_configuration,
    describe_entry,
)
from podling.controlplane.store.requests import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    HashCheckRequest,
    PutRequest,
    RangeRequest,
    TxnRequest,
)
from tests.controlplane.store.offline.directories import command_entry, configuration


def test_a_transaction_shows_its_conditions_and_branches_but_no_value():
    conditions = [
        Compare(b"a", CompareTarget.VALUE, CompareResult.EQUAL, b"hunter2"),
        Compare(b"a", CompareTarget.LEASE, CompareResult.NOT_EQUAL, 255, b"c"),
    ]
    success = [PutRequest(b"a", b"hunter22"), DeleteRangeRequest(b"b")]
    assert describe_command(TxnRequest(conditions, success, [RangeRequest(b"a")])) == (
        "txn if value of a = (7 bytes) and lease of [a, c) != ff "
        "then put a (8 bytes), delete b else range a"
    )
    assert describe_command(TxnRequest()) == "txn nothing"


DELETE = DeleteRangeRequest(b"a", b"c")
ORDERED = [
    Compare(b"a", CompareTarget.MOD, each, 16)
    for each in (CompareResult.LESS, CompareResult.GREATER)
]


@pytest.mark.parametrize(
    ("command", "text", "brief"),
    [
        (PutRequest(b"\xff", b"secret", 255), r"put \xff (6 bytes) lease ff", "put \ufffd"),
        pytest.param(
            DeleteRangeRequest(b"k" * 201), "delete " + "k" * 201, "delete " + "k" * 200, id="long"
        ),
        (commands.OnBehalf(auth.Identity("anna", 1), DELETE), "delete [a, c) by anna", "delete a"),
        (TxnRequest(success=[DELETE]), "txn delete [a, c)", "delete a"),
        (
            TxnRequest(success=[DELETE, RangeRequest(b"a", b"b")]),
            "txn delete [a, c), range [a, b)",
            "delete a and 1 more",
        ),
        (TxnRequest(ORDERED), "txn if mod of a < 16 and mod of a > 16 then nothing", "Txn"),
        (auth.UserAddRequest("anna", b"secret"), "UserAdd name=anna no_password=False", "UserAdd"),
        (auth.AuthenticateRequest("anna", b"secret"), "Authenticate name=anna", "Authenticate"),
        (
            auth.RoleRevokePermissionRequest("r", b"a"),
            "RoleRevokePermission name=r key=a range_end=",
            "RoleRevokePermission",
        ),
        (
            HashCheckRequest(1, 2, 3, 4),
            "HashCheck member_id=1 hash=2 compact_revision=3 hash_revision=4",
            "HashCheck",
        ),
    ],
)
def test_a_command_is_described_without_its_secrets(command, text, brief):
    assert describe_entry(command_entry(1, command)) == text
    assert subject(commands.encode(command)) == brief


def test_other_entries_are_described_as_far_as_they_can_be_read():
    for context in (b"", b"unknown"):
        entry = configuration(1, Configuration(frozenset({10}), context=context))
        assert describe_entry(entry) == "voters a"
    for damaged in (entry._replace(data=b"?"), command_entry(1, b"?")):
        assert describe_entry(damaged).startswith("unreadable: ")


def test_a_member_that_has_not_started_is_shown_by_its_urls_alone():
    members = Membership({10: Member("one", ("a", "b")), 11: Member("", ("c",), learner=True)})
    assert (
        describe_configuration(configuration_of(members)) == "voters a (one, a, b); learners b (c)"
    )
    assert describe_configuration(Configuration(frozenset())) == "no members"
