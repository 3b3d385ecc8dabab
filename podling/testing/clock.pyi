from podling.tools.harness.clock import *  # noqa: F403
