"""Runs Docker, Podman or buildah to build an image, and exports it as `docker save` would."""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from podling.deploy.model import ImageBuild

VARIABLE: Final = "PODLING_BUILDER"
DOCKER, PODMAN, BUILDAH = NAMES = "docker", "podman", "buildah"
ASK_SECONDS: Final = 30.0


class Builder:
    """The first of Docker, Podman and buildah that works on this machine.

    The constructor and the methods raise ValueError and OSError.
    """

    def __init__(self, say: Callable[[str], None]) -> None:
        self._say = say
        chosen = os.environ.get(VARIABLE)
        if chosen and chosen not in NAMES:
            raise ValueError(f"{VARIABLE} must be one of {', '.join(NAMES)}")
        problems = []
        for name in filter(shutil.which, [chosen] if chosen else NAMES):
            self.name = name
            if not (problem := self._problem("info")):
                return
            problems.append(f"{name} does not work ({problem})")
        if not problems:
            problems.append(f"{chosen} is missing" if chosen else "none is installed")
        raise ValueError(
            f"--build needs Docker, Podman or buildah, but {'; '.join(problems)}. "
            "To pack the code instead, add --no-build"
        )

    def build(self, project: str, build: ImageBuild, platform: str, archive: Path) -> None:
        """Build an image and export it to `archive`. Temporary files may be written
        next to that.
        """
        dockerfile = Path(build.dockerfile)
        if build.text:
            dockerfile = archive.with_name("Dockerfile")
            dockerfile.write_text(build.text)
        # A stable tag keeps the newest layers in the builder's cache, and frees the older ones.
        digest = hashlib.sha256(f"{build.key} {platform}".encode()).hexdigest()[:12]
        tag = f"localhost/podling/{project}:{digest}"
        options = [f"--platform={platform}", f"--file={dockerfile}", f"--tag={tag}"]
        self._run(["build", *self._own_options(), *options, *build.options, build.context])
        if self.name == BUILDAH:
            self._run(["push", "--quiet", tag, f"docker-archive:{archive}"])
        else:
            self._run(["save", f"--output={archive}", tag])

    def _own_options(self) -> list[str]:
        if self.name != DOCKER:
            return ["--layers", "--format=docker"]  # The OCI format ignores `SHELL`.
        # Without --load, some drivers of buildx leave the image where `docker save` cannot see it.
        return [] if self._problem("buildx", "version") else ["--load"]

    def _problem(self, *arguments: str) -> str:
        try:
            done = subprocess.run(
                [self.name, *arguments], capture_output=True, timeout=ASK_SECONDS, check=False
            )
        except subprocess.TimeoutExpired:
            return "it does not answer"
        lines = done.stderr.decode(errors="replace").strip().splitlines()
        if not done.returncode:
            return ""
        return lines[0] if lines else "it fails"

    def _run(self, arguments: Sequence[str]) -> None:
        with subprocess.Popen(
            [self.name, *arguments],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
        ) as process:
            for line in process.stdout or ():
                self._say(f"  | {line.rstrip()}")
        if process.returncode:
            raise ValueError(f"`{self.name} {arguments[0]}` has failed; its output is above")
