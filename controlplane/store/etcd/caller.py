"""The caller of a gRPC method, as far as the transport knows it."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Caller:
    """The credentials and options that came with a call besides its message."""

    token: str = field(default="", repr=False)
    """The token from Auth.Authenticate (metadata `token` or `authorization`); empty if there is
    none.
    """
    certificate_name: str = ""
    """The common name of the client's verified certificate; empty if there is none."""
    requires_leader: bool = False
    """Whether to refuse rather than serve without a leader (metadata `hasleader`)."""


#: A caller of whom nothing is known.
ANONYMOUS = Caller()
