"""Who may call: the caller_check of one member, without any connection."""

import asyncio
import contextlib
import socket
import ssl
from dataclasses import replace

import pytest

from podling.aiokit.rpc.framing import RpcError
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers.peer_security import (
    Caller,
    CallerCheck,
    CallerRemoved,
    CallRefused,
    PeerAddress,
    PeerTls,
    open_channel,
    peer_address,
)
from tests.controlplane.replica.linked_peers import Peers
from tests.controlplane.replica.peers.scripted_peer import hurried
from tests.controlplane.replica.stage import now

BY_NAME = PeerTls(b"", b"", b"")
BY_HOST = PeerTls(b"", b"", b"", by_host=True)
MEMBERS = {1: Member("one", ("http://1",)), 2: Member("two", ("http://2",))}


def caller_check(member_id: int, tls: PeerTls | None, version: int = 3) -> CallerCheck:
    return CallerCheck(0xC1, member_id, tls, MEMBERS, frozenset({9}), version)


def call(caller: CallerCheck, called: CallerCheck, name: str = "") -> Caller:
    """`caller` calls, with a certificate of that name."""
    return called.admit(caller.call_metadata(called.member_id), name)


def test_a_member_is_admitted_and_known_by_what_it_says() -> None:
    caller = call(caller_check(1, BY_NAME), caller_check(2, BY_NAME), "one")

    assert caller == Caller(1, 1, 3, 3, MEMBERS[1])


def test_only_a_member_introduces_a_learner_and_only_under_a_new_name() -> None:
    new = [("podling-name", "three"), ("podling-urls", "https://3")]
    check = caller_check(1, BY_NAME)

    assert check.introduced(0xC1, new, "two") == Member("three", ("https://3",), learner=True)
    for called, cluster, said, name in (
        (check, 0xC1, new, "three"),
        (check, 0xC2, new, "two"),
        (check, 0xC1, new[:1], "two"),
        (check, 0xC1, new[1:], "two"),
        (check, 0xC1, [("podling-name", "one"), new[1]], "two"),
        (caller_check(1, BY_HOST), 0xC1, new, "two"),
        (caller_check(1, None), 0xC1, new, ""),
    ):
        with pytest.raises(CallRefused):
            called.introduced(cluster, said, name)


def test_a_version_that_is_newer_than_ours_is_not_spoken() -> None:
    assert caller_check(1, None).common_version(caller_check(2, None).answer_metadata()) == 3
    assert caller_check(1, None).common_version([("podling-wire", "63")]) == 3


@pytest.mark.parametrize("tls", [None, BY_HOST])
def test_who_may_be_in_a_newer_list_is_admitted(tls: PeerTls | None) -> None:
    """A member that was away does not know those who came meanwhile."""
    assert call(caller_check(3, tls, version=4), caller_check(1, tls)).member_id == 3
    with pytest.raises(CallRefused, match="member 3 is not a peer"):
        call(caller_check(3, tls, version=3), caller_check(1, tls))


def test_by_name_a_newer_list_is_no_passport() -> None:
    """The authority signs certificates of others than members, too."""
    with pytest.raises(CallRefused, match="member 3 is not a peer"):
        call(caller_check(3, BY_NAME, version=4), caller_check(1, BY_NAME), "three")


def test_who_was_removed_is_notified_whatever_it_knows() -> None:
    for version in (0, 99):
        with pytest.raises(CallerRemoved, match="member 9 was removed"):
            call(caller_check(9, None, version=version), caller_check(1, None))


def test_a_caller_cannot_be_the_called() -> None:
    with pytest.raises(CallRefused, match="member 1 is not a peer"):
        call(caller_check(1, None), caller_check(1, None))


def test_a_certificate_of_another_name_is_refused() -> None:
    with pytest.raises(CallRefused, match="the caller's certificate is for two, not for one"):
        call(caller_check(1, BY_NAME), caller_check(2, BY_NAME), "two")


def test_any_certificate_of_the_authority_will_do_by_host() -> None:
    assert call(caller_check(1, BY_HOST), caller_check(2, BY_HOST), "anybody").member_id == 1


def test_who_asks_for_the_members_must_be_one_by_name() -> None:
    caller_check(1, BY_NAME).check_non_member("two")
    caller_check(1, BY_HOST).check_non_member("anybody")
    caller_check(1, None).check_non_member("")
    with pytest.raises(CallRefused, match="for kubelet, which is not a member"):
        caller_check(1, BY_NAME).check_non_member("kubelet")


@pytest.mark.parametrize(
    ("url", "tls", "way"),
    [
        ("https://10.0.0.1:2380", BY_HOST, PeerAddress("10.0.0.1:2380", BY_HOST)),
        ("http://10.0.0.1:2380", BY_HOST, PeerAddress("10.0.0.1:2380", None)),
        ("http://[::1]:2380", BY_NAME, PeerAddress("[::1]:2380", BY_NAME)),
        ("10.0.0.1:2380", BY_HOST, PeerAddress("10.0.0.1:2380", BY_HOST)),
        ("https://10.0.0.1:2380", None, PeerAddress("10.0.0.1:2380", None)),
    ],
)
def test_by_host_the_url_says_whether_there_is_tls(
    url: str, tls: PeerTls | None, way: PeerAddress
) -> None:
    assert peer_address(url, tls) == way


def test_the_metadata_is_what_other_releases_send_and_expect() -> None:
    old = {
        "podling-cluster": "c1",
        "podling-from": "1",
        "podling-to": "2",
        "podling-commands": "1a",
    }
    new = old | {
        "podling-wire": "3",
        "podling-membership": "1b",
        "podling-name": "one",
        "podling-urls": "a,b",
    }
    me = Member("one", ("a", "b"))
    check = CallerCheck(0xC1, 1, None, {1: me}, version=27, command_version=26)
    assert dict(check.call_metadata(2)) == new
    assert dict(replace(check, members={}).call_metadata(2))["podling-name"] == ""
    called = caller_check(2, None)
    assert called.admit(new.items(), "") == Caller(1, 26, 3, 27, me)
    assert called.admit(old.items(), "") == Caller(1, 26, 1, 0, Member("", ()))


def test_a_peer_without_metadata_is_old_and_of_no_cluster() -> None:
    assert caller_check(1, None).common_version(None) == 1
    with pytest.raises(CallRefused, match="belongs to cluster 0"):
        caller_check(1, None).admit(None, "")


def test_certificates_need_no_files_may_have_comments_and_are_never_shown(tmp_path) -> None:
    issued = Peers.create(tmp_path).issue("one")
    issued.files[2].write_text("being renewed")
    tls = PeerTls("# Zürich\n".encode() + issued.ca, issued.certificate, issued.key)
    assert repr(tls) == "PeerTls(...)"
    there = ssl.MemoryBIO()
    back = ssl.MemoryBIO()
    client = issued.client_context.newest().wrap_bio(back, there, server_hostname="one")
    server = tls.server_context.newest().wrap_bio(there, back, server_side=True)
    for end in (client, server) * 3:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert client.selected_alpn_protocol() == "h2"
    assert (("commonName", "one"),) in server.getpeercert()["subject"]


@pytest.mark.parametrize(("secure", "seconds"), [(True, 5), (False, 5 + 10 + 5)])
async def test_a_silent_machine_is_given_up_in_the_handshake_or_by_keepalives(
    tmp_path, secure, seconds
):
    tls = Peers.create(tmp_path).issue("one") if secure else None

    async def stay(port):
        with contextlib.suppress(RpcError):
            async with asyncio.timeout(30), open_channel(f"127.0.0.1:{port}", tls) as channel:
                with silent.accept()[0] as accepted:
                    accepted.sendall(bytes.fromhex("000000040000000000"))  # HTTP/2's SETTINGS
                    await channel.closed.wait()

    with socket.create_server(("127.0.0.1", 0)) as silent:
        began = now()
        await hurried(stay(silent.getsockname()[1]))
    assert seconds - 0.01 < now() - began < seconds + 0.9
