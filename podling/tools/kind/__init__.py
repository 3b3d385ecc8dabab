"""Clusters as kind makes them: its configuration file, its names, and its exported logs."""
