"""Errors in the arguments of offline commands. The texts are for their user."""


class OfflineError(Exception):
    """It cannot be done, and nothing was changed: says why, and what to do."""
