"""Decides which environments a directory is packed and built with, and caches new ones."""
