"""Packs a project's files into an image, and restarts the pods that run a local folder (`podling
image watch`) when its files change.
"""
