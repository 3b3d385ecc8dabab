"""Tells from a container's status whether it ran a real image or programs of the node. Pure."""

import hashlib

ANNOTATION = "podling.io/ran-real-image"
"""The annotation of an ImageSpec with which the kubelet forbids the runtime to fall back."""
PROGRAM_ANNOTATION = "podling.io/ran-program"
"""The annotation with which it says that the container last ran programs of the node."""
TRIAL_ANNOTATION = "podling.io/trial"
"""With this one, ImageStatus fails if the node lacks a program that the image's containers need."""


def program_id(image: str) -> str:
    """Return the image ID of a container that runs programs of the node under this name."""
    name = image if "@" in image or ":" in image.rpartition("/")[2] else f"{image}:latest"
    return "sha256:" + hashlib.sha256(name.encode()).hexdigest()


def is_real(image: str, image_id: str) -> bool:
    return "sha256:" in image_id and image_id != program_id(image)
