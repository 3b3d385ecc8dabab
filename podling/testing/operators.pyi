from podling.tools.harness.operators import *  # noqa: F403
