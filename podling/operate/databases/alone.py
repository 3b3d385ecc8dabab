"""Lets a primary commit without its standby, after a person has said that the others are off."""

from podling.cluster.layout import Layout
from podling.operate.databases import configuration
from podling.operate.databases.data_directory import DataDirectory


def stop_waiting(layout: Layout, folder: str) -> None:
    """End the waiting from the server's next start on, if the volume has one. Raises OSError."""
    if directory := DataDirectory.find(layout.volumes / folder):
        text = directory.read(configuration.SETTINGS)
        directory.write(configuration.SETTINGS, configuration.awaiting(text, ""))
