"""Builds the CRI configuration of containers: arguments, environment, DNS and security. Pure.

The inputs are a pod's spec, its ConfigMaps and Secrets, and facts about the node. Reading objects
and writing files is done by `volumes` and `pods`.
"""
