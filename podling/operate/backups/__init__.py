"""Backups of a whole cluster: the `archive`, its `contents` and `schedule`, and restores."""
