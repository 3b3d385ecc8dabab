"""The clusters that one test starts, by the public path."""

import sys

from podling.tools.harness import clusters as _module
from podling.tools.harness.clusters import *  # noqa: F403

sys.modules[__name__] = _module
