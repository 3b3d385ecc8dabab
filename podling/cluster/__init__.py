"""A cluster's directory: its layout, settings, addresses, certificates and list of machines.

This package reads and writes what describes a cluster. It starts no process; `podling.launcher`
does that.
"""
