"""The errors of CRI calls, which `rpc` turns into gRPC status codes."""

from typing import Literal

#: The names of gRPC status codes, in lower case.
Code = Literal[
    "already_exists",
    "deadline_exceeded",
    "failed_precondition",
    "invalid_argument",
    "not_found",
    "resource_exhausted",
    "unavailable",
    "unimplemented",
    "unknown",
]


class CriError(Exception):
    """A CRI call failed, with a status code and a message."""

    def __init__(self, code: Code, message: str) -> None:
        super().__init__(message)
        self.code: Code = code
