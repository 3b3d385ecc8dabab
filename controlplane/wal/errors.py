"""The errors of an unusable data directory, with messages written for the operator."""


class DataDirectoryError(Exception):
    """The data directory is in use, belongs to another member, is damaged, or has a newer
    format.
    """


class Damaged(DataDirectoryError):
    """A file on disk does not contain what was written to it."""

    def __init__(self, path: object, offset: int, reason: str, remedy: str) -> None:
        super().__init__(f"{path} is damaged at byte {offset}: {reason}. {remedy}")
        self.offset = offset
        self.reason = reason


LOG_REMEDY = (
    "Nothing was changed. Restore the directory from a copy of this member's own; never start the "
    "member with an empty one, which would forget what it has acknowledged"
)
SNAPSHOT_REMEDY = (
    "Remove the file, if an older snapshot and the log after it are still there; otherwise restore "
    "it from a copy"
)
