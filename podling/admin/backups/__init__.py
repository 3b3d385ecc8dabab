"""Backups of a whole cluster: the `archive`, its `schedule`, and a restore's `inheritance`."""
