"""Join tokens: `ID.SECRET.PIN`. Pure.

ID and SECRET have the form of Kubernetes' bootstrap tokens. PIN is the start of the SHA-256 of the
certificate authority, like kubeadm's `--discovery-token-ca-cert-hash`: a machine sends the secret
only to the cluster that it is meant for. The cluster keeps a hash of the secret, in a Secret.
"""

import base64
import hashlib
import hmac
import re
from dataclasses import dataclass, field, replace
from typing import Any, Self

from podling.cluster.roster import NAMESPACE, Machine, MachineError
from podling.kube.objects import timestamps

SECRET_TYPE = "podling.io/join-token"
PREFIX = "join-token-"
REMEDY = "get another on a replica's machine with: podling token create"
INVALID = f"the token is wrong, or was revoked; {REMEDY}"


def pin(authority: bytes) -> str:
    """Of the authority's certificate in PEM."""
    return hashlib.sha256(authority).hexdigest()[:32]


@dataclass(frozen=True, slots=True)
class Token:
    """What a joining machine presents."""

    id: str
    secret: str = field(repr=False)
    pin: str

    @classmethod
    def parse(cls, text: str) -> Self:
        """Raises MachineError."""
        if not re.fullmatch(r"[a-z0-9]{6}\.[a-z0-9]{16}\.[a-f0-9]{32}", text):
            raise MachineError(f"--token is not a whole token (ID.SECRET.PIN); {REMEDY}")
        return cls(*text.split("."))

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.secret.encode()).hexdigest()

    def __str__(self) -> str:
        return f"{self.id}.{self.secret}.{self.pin}"


@dataclass(frozen=True, slots=True)
class Grant:
    """What the cluster keeps of a token."""

    id: str
    digest: str
    expiration: float
    """Seconds since the epoch."""
    uses: int
    """How many machines it admits."""
    nodes_only: bool = False
    """A replica is given the cluster's keys; a node is not."""
    used_by: tuple[str, ...] = ()
    """`name/uid` of machines: one whose join was interrupted may try again."""

    @classmethod
    def of(cls, secret: Any) -> Self:
        """Raises MachineError if the Secret holds none."""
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
        except (KeyError, ValueError):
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
        """The grant after it has admitted `machine`. Raises MachineError if it does not."""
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
        """After the machine was removed: a token that it knows admits no new machine."""
        known = f"{machine.name}/{machine.uid}" in self.used_by
        return replace(self, uses=len(self.used_by)) if known else self
