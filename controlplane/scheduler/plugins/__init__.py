"""The scheduler's plugins, one per file, with upstream's names and weights. Pure.

`plugin.py` defines the plugin interface, and `controlplane/scheduler/profiles.py` lists the
plugins.
"""
