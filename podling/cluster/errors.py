"""The base classes of errors that commands show to users."""


class LauncherError(Exception):
    """An expected failure. Its message says what happened and what to do, and is printed as is."""


class ClusterError(LauncherError):
    """A cluster could not be started or stopped; the text says why, and where the log is."""
