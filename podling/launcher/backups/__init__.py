"""Backups of a whole cluster: the `archive` and how it is restored, and their `schedule`."""
