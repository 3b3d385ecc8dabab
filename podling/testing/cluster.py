"""A test cluster, its namespaces and its forks, by the public path."""

import sys

from podling.tools.harness import cluster as _module
from podling.tools.harness.cluster import *  # noqa: F403

sys.modules[__name__] = _module
