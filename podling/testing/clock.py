"""The clock of a test cluster, by the public path."""

import sys

from podling.tools.harness import clock as _module
from podling.tools.harness.clock import *  # noqa: F403

sys.modules[__name__] = _module
