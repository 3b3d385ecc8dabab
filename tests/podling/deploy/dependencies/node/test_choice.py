"""A project's files decide which package manager installs it."""

import json

import pytest

from podling.deploy.dependencies.node import choice
from podling.deploy.dependencies.node_workspace import Workspace
from tests.podling.deploy.packing.made_projects import write

BOTH = {"package-lock.json": "{}", "yarn.lock": ""}


@pytest.mark.parametrize(
    ("manifest", "files", "expected"),
    [
        ({}, {}, ("npm", "", "", "*")),
        ({}, BOTH, ("npm", "package-lock.json", "", "*")),
        ({"packageManager": "yarn@1.2.3+sha1.ab"}, BOTH, ("yarn", "yarn.lock", "1.2.3", "1")),
        ({"engines": {"npm": "use-yarn", "yarn": "1.x"}}, BOTH, ("yarn", "yarn.lock", "1.x", "1")),
        ({}, {"yarn.lock": "__metadata:\n  version: 6"}, ("yarn", "yarn.lock", "", "3")),
        ({}, {"pnpm-lock.yaml": "lockfileVersion: '6.0'"}, ("pnpm", "pnpm-lock.yaml", "", "8")),
        (
            {"devEngines": {"packageManager": {"name": "pnpm", "version": "^11"}}},
            {},
            ("pnpm", "", "^11", "10"),
        ),
    ],
)
def test_the_manifest_decides_before_the_lock_files(tmp_path, manifest, files, expected):
    root = write(tmp_path / "shop", {"package.json": json.dumps(manifest)} | files)
    found = choice.of(Workspace(root))
    assert (found.name, found.lock, found.named, found.suitable) == expected


def test_only_a_member_of_a_workspace_gets_the_lock_above_it(tmp_path):
    files = {"package.json": '{"workspaces": ["parts/**", "!parts/b"]}', "yarn.lock": ""}
    root = write(tmp_path / "shop", files | {f"parts/{it}/package.json": "{}" for it in "ab"})
    assert [choice.of(Workspace(root / "parts" / it)).lock for it in "ab"] == ["yarn.lock", ""]
