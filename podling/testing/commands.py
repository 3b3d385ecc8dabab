"""The error of a command that runs under test, by the public path."""

import sys

from podling.tools.judging import commands as _module
from podling.tools.judging.commands import *  # noqa: F403

sys.modules[__name__] = _module
