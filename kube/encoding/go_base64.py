"""Decodes base64 as Go's standard encoding does. Pure."""

import binascii


def decode(text: str) -> bytes:
    """Line breaks are ignored, and any other stray character is an error. Raises ValueError."""
    return binascii.a2b_base64(text.replace("\r", "").replace("\n", ""), strict_mode=True)
