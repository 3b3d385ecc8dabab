from podling.tools.harness.pods import *  # noqa: F403
