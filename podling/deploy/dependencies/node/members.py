"""Lets one member of a workspace run without the folders above it.

The workspace's `node_modules` and the other members that it needs are kept in a directory inside
the member, in their usual layout. The member's `node_modules` has links to what it would find.
"""

import os
import shlex
from pathlib import Path
from typing import Final

from podling.deploy.dependencies.inputs import Inputs
from podling.deploy.dependencies.node import relocation
from podling.deploy.dependencies.node.project import SETTINGS
from podling.deploy.dependencies.node_workspace import MODULES, Workspace

AROUND: Final = ".workspace"


class Member:
    """The surroundings of a deployed member. Methods raise ValueError and OSError."""

    def __init__(self, workspace: Workspace, tree: Path) -> None:
        """`tree` has the installed `node_modules` of the workspace."""
        self._workspace = workspace
        self._tree = tree
        self.others = workspace.deployed[1:]

    @property
    def key(self) -> str:
        return Inputs(self._workspace.root, {*self.others}).key(self._tree)

    def make(self, entry: Path, scratch: Path) -> None:
        root, directory, around = self._workspace.root, self._workspace.directory, entry / AROUND
        relocation.copy_tree(self._tree, around)
        for number, each in enumerate(self.others):
            copy = Inputs(each).copy(scratch / str(number))
            for file in [it for it in copy.rglob("*") if it.is_file()]:
                original = each / file.relative_to(copy)
                if file.name not in SETTINGS and original.resolve().is_relative_to(each):
                    (around / original.relative_to(root)).parent.mkdir(parents=True, exist_ok=True)
                    file.rename(around / original.relative_to(root))

        def redirect(target: Path) -> Path | None:
            if target.is_relative_to(around) or target.is_relative_to(directory):
                return target
            is_copied = any(map(target.is_relative_to, self.others))
            return around / target.relative_to(root) if is_copied else None

        relocation.redirect_links(around, redirect)
        (entry / MODULES).mkdir()
        own = directory.relative_to(root)
        for each in (own, *own.parents):
            _link_packages(around / each / MODULES, entry / MODULES)


def _link_packages(source: Path, modules: Path) -> None:
    """Make the packages and programs in `source` available in `modules`, unless it has others."""
    for each in [it for pattern in ("[!.@]*", "@*/*", ".bin/*") for it in source.glob(pattern)]:
        link = modules / each.relative_to(source)
        if os.path.lexists(link) or not each.exists():
            continue
        link.parent.mkdir(exist_ok=True)
        relative = os.path.relpath(each, link.parent)
        if each.is_symlink() or each.is_dir():
            link.symlink_to(relative)
        else:  # pnpm's scripts look for their package next to the path by which they were run.
            link.write_text(f'#!/bin/sh\nexec "${{0%/*}}"/{shlex.quote(relative)} "$@"\n')
            link.chmod(0o755)
