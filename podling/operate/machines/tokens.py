"""Join tokens of the form `ID.SECRET.PIN`. No I/O.

ID and SECRET have the format of Kubernetes bootstrap tokens. PIN is a prefix of the SHA-256 of the
CA certificate, like kubeadm's `--discovery-token-ca-cert-hash`, so a machine sends the secret only
to the intended cluster. The cluster stores a hash of the secret in a Secret.
"""

import base64
import hashlib
import hmac
import re
from dataclasses import dataclass, field, replace
from typing import Any, Self

from podling.cluster.machines.roster import NAMESPACE, Machine, MachineError
from podling.kube.objects import timestamps

SECRET_TYPE = "podling.io/join-token"
PREFIX = "join-token-"
REMEDY = "get another on a replica's machine with: podling token create"
INVALID = f"the token is wrong, or was revoked; {REMEDY}"


def pin(authority: bytes) -> str:
    """Return the token's PIN for a CA certificate in PEM."""
    return hashlib.sha256(authority).hexdigest()[:32]


@dataclass(frozen=True, slots=True)
class Token:
    """A join token, as a joining machine presents it."""

    id: str
    secret: str = field(repr=False)
    pin: str

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse `ID.SECRET.PIN`. Raises MachineError."""
        if not re.fullmatch(r"[a-z0-9]{6}\.[a-z0-9]{16}\.[a-f0-9]{32}", text):
            raise MachineError(f"--token is not a complete token (ID.SECRET.PIN); {REMEDY}")
        return cls(*text.split("."))

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.secret.encode()).hexdigest()

    def __str__(self) -> str:
        return f"{self.id}.{self.secret}.{self.pin}"


@dataclass(frozen=True, slots=True)
class Grant:
    """The cluster's record of a join token: the hash of its secret, its limits and its uses."""

    id: str
    digest: str
    expiration: float
    """The time at which the token expires, in seconds since the epoch."""
    uses: int
    """The number of machines that the token admits."""
    nodes_only: bool = False
    """Whether the token admits only nodes. Unlike a replica, a node is not given the cluster's
    keys.
    """
    used_by: tuple[str, ...] = ()
    """The `name/uid` of each machine that used the token, so that an interrupted join can be
    retried.
    """

    @classmethod
    def of(cls, secret: Any) -> Self:
        """Read a grant from its Secret. Raises MachineError if the Secret does not hold one."""
        try:
            data = {key: base64.b64decode(text).decode() for key, text in secret["data"].items()}
            return cls(
                data["token-id"],
                data["token-secret-sha256"],
                timestamps.parse_time(data["expiration"]),
                int(data["uses"]),
                data["nodes-only"] != "false",
                tuple(data["used-by"].split()),
            )
        except KeyError, ValueError:
            raise MachineError(INVALID) from None

    def to_secret(self) -> dict[str, Any]:
        return {
            "metadata": {"name": PREFIX + self.id, "namespace": NAMESPACE},
            "type": SECRET_TYPE,
            "stringData": {
                "token-id": self.id,
                "token-secret-sha256": self.digest,
                "expiration": timestamps.format_time(self.expiration),
                "uses": str(self.uses),
                "nodes-only": str(self.nodes_only).lower(),
                "used-by": " ".join(self.used_by),
            },
        }

    def used(self, token: Token, machine: Machine, now: float) -> Self:
        """Return the grant with a use by `machine` recorded. Raises MachineError if it is not
        admitted.
        """
        if not hmac.compare_digest(token.digest, self.digest):
            raise MachineError(INVALID)
        if now >= self.expiration:
            when = timestamps.format_time(self.expiration)
            raise MachineError(f"the token expired at {when}; {REMEDY}")
        if self.nodes_only and machine.has_replica:
            raise MachineError(f"the token admits nodes only: join with --role node, or {REMEDY}")
        use = f"{machine.name}/{machine.uid}"
        if use in self.used_by:
            return self
        if len(self.used_by) >= self.uses:
            raise MachineError(f"the token is used up; {REMEDY}")
        return replace(self, used_by=(*self.used_by, use))

    def closed_to(self, machine: Machine) -> Self:
        """Return the grant after `machine` was removed: if it knew the token, no new machine can
        use it.
        """
        known = f"{machine.name}/{machine.uid}" in self.used_by
        return replace(self, uses=len(self.used_by)) if known else self
