"""Packs small projects that have a build."""

import json
import shutil

import pytest

from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

needs_npm = pytest.mark.skipif(not shutil.which("npm"), reason="npm is not installed")
BUNDLE = "mkdir -p dist && cat src.js >dist/main.js"


def package(**scripts):
    return json.dumps({"name": "shop", "version": "1.0.0", "scripts": scripts})


class Built(Staged):
    def __init__(self, tmp_path, files, /, **options):
        self.root = write(tmp_path / "shop", files)
        super().__init__(self.root, **options)

    @property
    def steps(self):
        prefix = "building with: "
        return [it.removeprefix(prefix) for it in self.said if it.startswith(prefix)]

    def text(self, path):
        [file] = self.files(path)
        return file.read_text()
