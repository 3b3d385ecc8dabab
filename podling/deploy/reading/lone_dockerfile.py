"""Describes a folder that has only a Dockerfile as the compose file that it would need."""

import contextlib
from typing import Final

from podling.deploy.reading import dockerfile, procfile
from podling.deploy.reading.compose_files import Document
from podling.deploy.reading.project_files import ProjectFiles
from podling.deploy.settings import Settings

NAME: Final = "Dockerfile"
PLACE: Final = f"services.{procfile.WEB}.build: "
"""How a problem of the Dockerfile begins, which means nothing to a user without a compose file."""


def document(files: ProjectFiles, settings: Settings) -> Document:
    """Return a service `web` that gets the project's variables, and its port in `PORT`.

    Raises ProjectError.
    """
    stage = dockerfile.Stage()
    with contextlib.suppress(ValueError):  # Reading the service's `build` reports it.
        stage = dockerfile.read(files.text(NAME), {}, "")
    given = {**stage.env, **settings.known}
    port = procfile.web_port(given)
    if stage.exposed and not ("PORT" in given and port in stage.exposed):
        port = stage.exposed[0]
    web = {
        "build": ".",
        "ports": [str(port)],
        "environment": {"PORT": str(port)},
        "env_file": [{"path": settings.file_name, "required": "false"}],
    }
    return {"services": {procfile.WEB: web}}
