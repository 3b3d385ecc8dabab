"""The pods of a test cluster, by the public path."""

import sys

from podling.tools.harness import pods as _module
from podling.tools.harness.pods import *  # noqa: F403

sys.modules[__name__] = _module
