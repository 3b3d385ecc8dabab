"""Which packed projects a node accepts, and what it says about the others."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

from podling.node.images import packed_names, references
from podling.node.images.image_policy import OPEN, ImagePolicy, Rule
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.packed_images import PackedImages
from podling.node.runtime.packed_label import Label, Python
from tests.node.runtime.cri.foreign_packs import python, relabeled
from tests.podling.deploy.packing.made_projects import SITE, pack, shop, write

FORMAT_1 = Path(__file__).parents[3] / "releases/formats/packed-label-1.json"
OWN_PYTHON = SITE.split("/")[1]


@pytest.fixture
def store(tmp_path):
    return ImageStore(tmp_path / "images")


@pytest.fixture
def name(tmp_path):
    return pack(tmp_path, shop(tmp_path.with_name(f"{tmp_path.name}-shop"))).name


def test_the_first_format_of_the_label_is_read():
    assert Label.of(FORMAT_1.read_bytes()) == Label(
        "linux/amd64",
        [".venv", "node_modules"],
        {"/serve": ["/app/.venv/bin/serve"]},
        Python(".venv", "python3.11", "/usr/bin/python3.11", system_packages=False),
    )


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"version": 2}, "it has format 2, and this Podling reads format 1"),
        ({"platform": "linux/mips"}, "it was packed on linux/mips"),
        ({"python": python("python3.1")}, "needs python3.1, which is neither at /gone/python3.1"),
        ({"environments": [".venv", "../.."]}, "not made by `podling image pack`"),
        ({"python": python("../sh")}, "not made by `podling image pack`"),
        ({"environments": [".venv", "missing"]}, "no directory /app/missing"),
        ({"pinned": False}, "has not reached this machine"),
    ],
)
def test_what_cannot_run_here_is_refused_with_the_reason(store, name, changes, problem):
    with pytest.raises(CriError, match=f"ErrImagePull: .*{problem}"):
        PackedImages(store, OPEN, os.defpath).open(relabeled(store, name, **changes))


def test_a_python_elsewhere_is_taken_from_path_or_else_is_podling_s_own(store, name, tmp_path):
    moved = relabeled(store, name, python=python(OWN_PYTHON))
    program = f"bin/{OWN_PYTHON}"
    write(tmp_path / "wrapper", {program: "#!"})
    write(tmp_path / "real", {program: "#!", f"lib/{OWN_PYTHON}/os.py": ""})
    found = [
        PackedImages(store, OPEN, path).open(moved).interpreter
        for path in (f"{tmp_path}/wrapper/bin:{tmp_path}/real/bin", f"{tmp_path}/wrapper/bin")
    ]
    assert found == [f"{tmp_path}/real/{program}", os.path.realpath(f"{sys.base_prefix}/{program}")]


async def test_a_policy_must_allow_programs_of_the_node(store, name):
    def under(rule):
        return PackedImages(store, ImagePolicy((rule,)), os.defpath)

    assert under(Rule(packed_names.REGISTRY, local=True)).open(name)
    with pytest.raises(CriError, match="a rule with `local: true`"):
        await under(Rule("*")).wait_for(name)


async def test_a_pull_waits_a_while_for_the_image_to_arrive(store, name):
    images, stored = PackedImages(store, OPEN, os.defpath), store.find(name)
    awaited = packed_names.name("later", stored.manifest.digest)
    with pytest.raises(CriError, match="has not reached this machine yet"):
        await images.wait_for(awaited, 0.01)
    with pytest.raises(CriError, match="lacks its digest"):
        await images.wait_for(f"{packed_names.REGISTRY}/shop")

    async def arrive():
        store.name(references.parse(awaited), stored.manifest, pinned=True)

    found, _ = await asyncio.gather(images.wait_for(awaited), arrive())
    assert found.id == stored.id
