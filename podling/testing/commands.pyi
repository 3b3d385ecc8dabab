from podling.tools.judging.commands import *  # noqa: F403
