"""Operators that run under test, by the public path."""

import sys

from podling.tools.harness import operators as _module
from podling.tools.harness.operators import *  # noqa: F403

sys.modules[__name__] = _module
