"""Decides when a replica takes a snapshot, and takes, sends and receives snapshots."""
