"""Runs a project's own build: its build steps in a copy of the folder, or its Dockerfile with the
user's Docker, Podman or buildah.
"""
