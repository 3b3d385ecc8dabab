"""The name in a certificate decides both who may call and who may list the members."""

import contextlib
from functools import partial

import pytest

from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers.peer_security import CallerCheck, CallRefused, PeerTls

BY_NAME = PeerTls(b"", b"", b"")
LISTED = PeerTls(b"", b"", b"", by_host=True, allowed_names=frozenset({"friend", ""}))


@pytest.mark.parametrize(
    ("tls", "name", "is_admitted"),
    [(LISTED, "friend", True), (LISTED, "one", False), (LISTED, "", False), (BY_NAME, "", False)],
)
def test_a_name_must_be_allowed_and_an_empty_one_never_is(tls, name, is_admitted):
    members = {1: Member("one", ()), 2: Member("", ())}  # The second has not started yet.
    called, caller = (CallerCheck(7, number, tls, members) for number in members)
    for check in (partial(called.admit, caller.call_metadata(1)), called.check_non_member):
        with contextlib.nullcontext() if is_admitted else pytest.raises(CallRefused):
            check(name)
