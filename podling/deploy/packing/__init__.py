"""Packs a project into an image, and restarts the pods of a mapped one when its files change."""
