"""The error of the offline commands, whose message is written for their user."""


class OfflineError(Exception):
    """An offline operation is impossible, and nothing was changed. The message says why and what to
    do.
    """
