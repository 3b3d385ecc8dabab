"""Has the user's Docker, Podman or buildah build a service's image, and stores its blobs."""
