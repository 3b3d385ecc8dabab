"""Whether this interpreter has the CEL library, and the texts for users if it does not."""

from importlib.util import find_spec
from typing import Final

REMEDY: Final = "install Podling with Python 3.14, on x86-64 or 64-bit ARM"
EFFECT: Final = (
    "admission policies, match conditions of webhooks, validation rules of CRDs and device "
    "selectors are refused"
)


def is_installed() -> bool:
    """Look for the library without importing it, which would cost time and memory."""
    return find_spec("cel_expr_python") is not None
