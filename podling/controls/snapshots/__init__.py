"""Snapshots of all objects for tests, which are restored by writing the difference.

`plan` decides what to write, `restoring` writes it, and `control` serves `/podling/v1/snapshots`.
"""
