from podling.tools.harness.clusters import *  # noqa: F403
