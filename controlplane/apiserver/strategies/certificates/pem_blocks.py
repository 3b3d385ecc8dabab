"""Parses PEM as Go does, ignoring any text between the blocks."""

import base64
import binascii
import re
from collections.abc import Iterator
from dataclasses import dataclass

from cryptography import x509

CERTIFICATE = "CERTIFICATE"

_BLOCK = re.compile(
    r"^-----BEGIN (?P<label>[^\n]*?)-----[ \t\r]*\n"
    r"(?P<headers>(?:(?!-----BEGIN )[^\n:]+:[^\n]*\n)*)(?P<body>[^-:]*?)"
    r"^-----END (?P=label)-----",
    re.MULTILINE,
)


@dataclass(frozen=True, slots=True)
class PemBlock:
    label: str
    """The block's type, such as `CERTIFICATE`."""
    has_headers: bool
    content: bytes
    """The decoded content, normally DER."""


def parse(text: str) -> Iterator[PemBlock]:
    """Every well-formed block of a text."""
    for found in _BLOCK.finditer(text):
        try:
            content = base64.b64decode("".join(found["body"].split()), validate=True)
        except binascii.Error:
            continue
        yield PemBlock(found["label"], bool(found["headers"].strip()), content)


def certificate(block: PemBlock) -> x509.Certificate | None:
    """Parse a block as a certificate; return None if it is not one."""
    try:
        return x509.load_der_x509_certificate(block.content)
    except ValueError:
        return None
