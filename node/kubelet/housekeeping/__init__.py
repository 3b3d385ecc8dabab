"""Keeps the node's disk from filling up, by rotating logs and removing unused images.

Dead containers, sandboxes and directories belong to one pod each, and `pods` removes them.
"""
