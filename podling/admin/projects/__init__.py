"""Restarts the pods of a project when its files change."""
