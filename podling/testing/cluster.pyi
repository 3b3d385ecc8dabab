from podling.tools.harness.cluster import *  # noqa: F403
