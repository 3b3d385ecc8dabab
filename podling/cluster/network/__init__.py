"""Chooses a cluster's addresses and ports, and sets up its private network if it has one."""
