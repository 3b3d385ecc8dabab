"""Reads container logs from CRI log files: whole, from the end, or as they grow.

`log_lines` parses the format and selects the requested lines (pure). The runtime writes the files,
and `housekeeping` rotates them. `kept` has those of projects after their pods are gone.
"""
