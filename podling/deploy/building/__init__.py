"""Builds a service's image with the user's Docker, Podman or buildah, and stores its blobs."""
