"""Keeps the node's disk from filling up with what its pods leave: old log lines, unused images.

Dead containers, sandboxes and directories belong to one pod each, and `pods` removes them.
"""
