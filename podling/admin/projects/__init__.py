"""Checks mapped images, and restarts the pods of a project when its files change."""
