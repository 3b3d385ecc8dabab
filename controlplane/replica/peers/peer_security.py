"""Mutual TLS between members, and the checks on who is calling.

Every member has a certificate from the same CA, and presents it both as client and as server.
`PeerTls.by_host` chooses what else is verified:

* By name (as the launcher does): the certificate has the member's name as its common name and
  among its DNS names. A client verifies the server by that name, whatever its address. The server
  checks the client's common name against the member that it claims to be. The CA may sign other
  certificates too.
* By host (as etcd does): a client verifies the server by the host of its peer URL, which must be
  among the certificate's names and addresses. The server accepts every client with a certificate
  from the CA, or only those whose common name is allowed.
"""

import ssl
from collections.abc import Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from podling.aiokit.rpc import client
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.tls import pem_files, tls_contexts
from podling.aiokit.tls.tls_contexts import RenewedContext
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers import wire

CLUSTER_KEY = "podling-cluster"
FROM_KEY = "podling-from"
TO_KEY = "podling-to"
COMMANDS_KEY = "podling-commands"
WIRE_KEY = "podling-wire"
MEMBERSHIP_KEY = "podling-membership"
NAME_KEY = "podling-name"
URLS_KEY = "podling-urls"
REFUSED_KEY = "podling-refused"
REMOVED = "removed"
"""Value of `REFUSED_KEY` for a caller that was removed."""

LIMITS = RpcLimits(64 << 20, calls=10_000, handshake=5.0, keepalive=10.0, keepalive_timeout=5.0)
"""Keepalives detect a peer whose machine is gone without closing the connection."""

Metadata = tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class PeerTls:
    """One member's certificates and key in PEM, and how it verifies its peers."""

    ca: bytes
    """The CA certificate that signs the certificates of all members."""
    certificate: bytes
    key: bytes
    by_host: bool = False
    """Whether peers are verified by the hosts in their URLs instead of by their names."""
    allowed_names: frozenset[str] = frozenset()
    """With `by_host`, the common names that callers may have; empty allows any."""
    files: tuple[Path, ...] = ()
    """The files of `ca`, `certificate` and `key`, if any. New connections use what they hold."""

    def __repr__(self) -> str:
        return "PeerTls(...)"

    @classmethod
    def from_files(
        cls,
        ca: Path,
        certificate: Path,
        key: Path,
        *,
        by_host: bool = False,
        allowed_names: Iterable[str] = (),
    ) -> PeerTls:
        """Read the CA, certificate and key from files. Raises OSError."""
        texts = pem_files.read(ca), pem_files.read(certificate), pem_files.read(key)
        tls = cls(*texts, by_host, frozenset(allowed_names), (ca, certificate, key))
        # Load it now, because the first call to a peer may come in the middle of a renewal.
        tls.client_context.newest()
        return tls

    @cached_property
    def server_context(self) -> RenewedContext:
        return RenewedContext(self.files, lambda: self._load(server=True))

    @cached_property
    def client_context(self) -> RenewedContext:
        return RenewedContext(self.files, lambda: self._load(server=False))

    def _load(self, *, server: bool) -> ssl.SSLContext:
        current = [pem_files.read(path) for path in self.files]
        ca, certificate, key = current or (self.ca, self.certificate, self.key)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
        context.verify_mode = ssl.CERT_REQUIRED
        # Comments in a PEM file may have any characters, but `cadata` must be ASCII.
        context.load_verify_locations(cadata=ca.decode("ascii", errors="ignore"))
        tls_contexts.trust_intermediates(context)
        tls_contexts.load_identity(context, certificate, key)
        context.set_alpn_protocols(["h2"])
        return context


class PeerAddress(NamedTuple):
    """The address and TLS settings with which to reach a peer URL."""

    address: str
    """The peer's `host:port`."""
    tls: PeerTls | None
    """The TLS settings; None for plain text."""


def peer_address(url: str, tls: PeerTls | None) -> PeerAddress:
    """Return the address and TLS settings for a peer URL, given this member's certificates.

    With `by_host`, the URL's scheme decides whether TLS is used, so that a cluster can migrate to
    TLS one member at a time. Otherwise all URLs use it.
    """
    parts = urlsplit(url)
    plain = tls is None or (tls.by_host and parts.scheme == "http")
    return PeerAddress(parts.netloc or url, None if plain else tls)


def open_channel(
    url: str, tls: PeerTls | None, name: str = ""
) -> AbstractAsyncContextManager[client.Channel]:
    """Connect to a peer, whose certificate is checked against `name` or the URL's host."""
    address, tls = peer_address(url, tls)
    if tls is None:
        return client.connect(address, LIMITS)
    return client.connect(address, LIMITS, tls.client_context.newest(), "" if tls.by_host else name)


class Caller(NamedTuple):
    """An admitted peer, and the versions that it announced."""

    member_id: int
    command_version: int
    """The newest command version that the peer understands."""
    wire_version: int
    """The newest wire version that the peer supports."""
    membership_version: int
    """The version of the newest membership that the peer knows."""
    member: Member
    """The peer's name and URLs, as it reports them."""


class CallRefused(Exception):
    """A call was refused because it is not from a member of this cluster to this member."""


class CallerRemoved(CallRefused):
    """The caller was a member, and was removed."""


@dataclass(slots=True)
class CallerCheck:
    """Decides who may call this member. Its owner keeps it up to date."""

    cluster_id: int
    member_id: int
    tls: PeerTls | None
    """The TLS settings. If None, callers are not verified."""
    members: Mapping[int, Member] = field(default_factory=dict)
    removed: frozenset[int] = frozenset()
    version: int = 0
    """The membership version of `members` (see `Membership`)."""
    command_version: int = 1
    """The newest command version that this member understands, which it announces to peers."""
    wire_version: int = wire.VERSION
    """The newest wire version that this member supports."""

    def call_metadata(self, to: int) -> Metadata:
        """Return the gRPC metadata with which this member identifies itself when it calls `to`."""
        me = self.members.get(self.member_id, Member("", ()))
        return (
            (CLUSTER_KEY, f"{self.cluster_id:x}"),
            (FROM_KEY, f"{self.member_id:x}"),
            (TO_KEY, f"{to:x}"),
            (COMMANDS_KEY, f"{self.command_version:x}"),
            (WIRE_KEY, f"{self.wire_version:x}"),
            (MEMBERSHIP_KEY, f"{self.version:x}"),
            (NAME_KEY, me.name),
            (URLS_KEY, ",".join(me.peer_urls)),
        )

    def answer_metadata(self) -> Metadata:
        """Return the gRPC metadata with which this member announces its wire version to a
        caller.
        """
        return ((WIRE_KEY, f"{self.wire_version:x}"),)

    def common_version(self, metadata: Iterable[tuple[str, Any]] | None) -> int:
        """Return the wire version to use with a peer that sent this metadata."""
        theirs = _hex(dict(metadata or ()).get(WIRE_KEY)) or 1
        return min(self.wire_version, theirs)

    def admit(self, metadata: Iterable[tuple[str, Any]] | None, common_name: str) -> Caller:
        """Identify and verify a caller by its metadata and certificate. Raises CallRefused."""
        caller = self._caller(dict(metadata or ()))
        self.check(caller)
        self._check_certificate(self.members.get(caller.member_id, caller.member), common_name)
        return caller

    def check(self, caller: Caller) -> None:
        """Raise CallRefused unless the caller is a member, or may be one in a newer membership."""
        number = caller.member_id
        if number in self.removed:
            raise CallerRemoved(f"member {number:x} was removed from the cluster")
        # By name, only a known member can come under a new ID, which it has after a repair.
        is_known = not self._by_name or self._has_name(caller.member.name)
        newer = caller.membership_version > self.version and is_known
        if number == self.member_id or (number not in self.members and not newer):
            raise CallRefused(f"member {number:x} is not a peer in this cluster")

    def check_non_member(self, common_name: str) -> None:
        """Check that a caller that is not a member yet may list members; raises CallRefused."""
        if self._by_name:
            if not self._has_name(common_name):
                raise CallRefused(
                    f"the caller's certificate is for {_shown(common_name)}, which is not a member"
                )
        else:
            self._check_allowed(common_name)

    def check_successor(self, cluster_id: int, member_id: int, common_name: str) -> None:
        """Check that a caller may take the place of a member; raises CallRefused."""
        self._check_cluster(cluster_id)
        self.check_non_member(common_name)
        if member_id in self.members:
            self._check_certificate(self.members[member_id], common_name)
        elif member_id not in self.removed:
            raise CallRefused(f"member {member_id:x} is not a peer in this cluster")

    def introduced(
        self, cluster_id: int, metadata: Iterable[tuple[str, Any]] | None, common_name: str
    ) -> Member:
        """Return the learner that a member asks for in its metadata. Raises CallRefused.

        This is only for members that are verified by name, because etcd's API adds none with one.
        """
        self._check_cluster(cluster_id)
        if not self._by_name:
            raise CallRefused("the members of this cluster are added with etcd's API")
        self.check_non_member(common_name)
        said = dict(metadata or ())
        name, url = str(said.get(NAME_KEY, "")), str(said.get(URLS_KEY, ""))
        if not name or not url or self._has_name(name):
            raise CallRefused("a new member needs a URL, and a name that no other has")
        return Member(name, (url,), learner=True)

    def _has_name(self, name: str) -> bool:
        return bool(name) and any(each.name == name for each in self.members.values())

    def _check_cluster(self, cluster_id: int) -> None:
        if cluster_id != self.cluster_id:
            raise CallRefused(
                f"the caller belongs to cluster {cluster_id:x}, not to {self.cluster_id:x}"
            )

    @property
    def _by_name(self) -> bool:
        return self.tls is not None and not self.tls.by_host

    def _caller(self, said: Mapping[str, Any]) -> Caller:
        cluster, caller, to = (_hex(said.get(key)) for key in (CLUSTER_KEY, FROM_KEY, TO_KEY))
        self._check_cluster(cluster)
        if to != self.member_id:
            raise CallRefused(
                f"the caller looks for member {to:x}, and this is {self.member_id:x}: its list "
                "of members has a wrong address"
            )
        urls = str(said.get(URLS_KEY, ""))
        return Caller(
            caller,
            _hex(said.get(COMMANDS_KEY)),
            _hex(said.get(WIRE_KEY)) or 1,
            _hex(said.get(MEMBERSHIP_KEY)),
            Member(str(said.get(NAME_KEY, "")), tuple(url for url in urls.split(",") if url)),
        )

    def _check_certificate(self, caller: Member, common_name: str) -> None:
        if self._by_name:
            expected = caller.name
            if not common_name or common_name != expected:
                shown = _shown(common_name)
                raise CallRefused(f"the caller's certificate is for {shown}, not for {expected}")
        else:
            self._check_allowed(common_name)

    def _check_allowed(self, common_name: str) -> None:
        allowed = frozenset() if self.tls is None else self.tls.allowed_names
        if allowed and (not common_name or common_name not in allowed):
            expected = ", ".join(sorted(allowed))
            raise CallRefused(
                f"the caller's certificate is for {_shown(common_name)}, not for {expected}"
            )


def _shown(common_name: str) -> str:
    return common_name or "no name"


def _hex(text: object) -> int:
    try:
        return int(str(text), 16)
    except ValueError:
        return 0
