"""What image names stand for."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from podling.cluster.images import ImageError, ImageTable
from podling.cluster.layout import Layout
from podling.node.images.mapped_images import MappedImage


@pytest.fixture
def layout(tmp_path: Path) -> Layout:
    return Layout.at(tmp_path)


def test_there_are_none_at_first(layout: Layout) -> None:
    assert dict(ImageTable(layout)) == {}


def test_what_one_process_adds_another_one_sees(layout: Layout) -> None:
    reader = ImageTable(layout)
    assert "web:1" not in reader
    ImageTable(layout).add("web:1", ["serve", "-v"])
    assert list(reader["web:1"]) == ["serve", "-v"]
    ImageTable(layout).add("web:1", ["serve"])
    assert list(reader["web:1"]) == ["serve"]
    ImageTable(layout).remove("web:1")
    assert "web:1" not in reader


@pytest.mark.ci
def test_images_that_are_added_at_once_are_all_kept(layout: Layout) -> None:
    names = [f"web:{number}" for number in range(40)]
    with ThreadPoolExecutor(8) as pool:
        for added in [pool.submit(ImageTable(layout).add, name, ["serve"]) for name in names]:
            added.result()
    assert set(ImageTable(layout)) == set(names)


def test_an_unknown_image_cannot_be_removed(layout: Layout) -> None:
    with pytest.raises(ImageError, match="podling image list"):
        ImageTable(layout).remove("web:1")


@pytest.mark.parametrize("content", ["[", "- a", "web: serve", "web: []"])
def test_a_damaged_table_is_named(layout: Layout, content: str) -> None:
    layout.images.write_text(content)
    with pytest.raises(ImageError, match=r"images\.yaml is damaged"):
        len(ImageTable(layout))
    assert layout.images.read_text() == content


def test_version_1_opens_and_is_written_while_it_suffices(layout: Layout) -> None:
    saved = Path(__file__).with_name("images_version_1.yaml").read_text()
    layout.images.write_text(saved)
    table = ImageTable(layout)
    assert table["version"] == ("serve", "0755", "1e3", "n")
    table.add("controller", MappedImage(["manager"], "7"))
    assert (table["controller"].uid, table["version"][0]) == (7, "serve")
    table.remove("controller")
    assert layout.images.read_text() == saved


def test_version_2_has_users_and_paths(layout: Layout) -> None:
    layout.images.write_bytes(Path(__file__).with_name("images_version_2.yaml").read_bytes())
    controller = ImageTable(layout)["controller"]
    assert (controller.uid, controller.gid) == (65532, 10)
    assert controller.paths == {"/manager": ("/src/bin/manager",)}


def test_version_3_has_projects_and_is_written_only_for_them(layout: Layout) -> None:
    saved = Path(__file__).with_name("images_version_3.yaml").read_text()
    layout.images.write_text(saved)
    table = ImageTable(layout)
    shop = table["shop"]
    assert (shop.project, shop.venv, shop.env) == ("/src/shop", "/src/shop/.venv", {"DEBUG": "1"})
    table.add("shop", shop)
    assert layout.images.read_text() == saved
    table.remove("dask")
    table.add("shop", MappedImage(["serve"], "7"))
    assert "version: 2" in layout.images.read_text()


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("version: 5", "it has version 5"),
        ("version: 3\nimages: {web: {project: src}}", "web: .* must be an absolute path"),
        ("version: 2\nimages: {web: {command: [a], usr: 1}}", "web: unknown field `usr`"),
        ("version: 2\nimages: {web: {command: [a], user: www}}", "web: the user must be UID"),
    ],
)
def test_a_wrong_key_is_named(layout: Layout, content: str, cause: str) -> None:
    layout.images.write_text(content)
    with pytest.raises(ImageError, match=cause):
        len(ImageTable(layout))


@pytest.mark.parametrize(("word", "meaning"), [("TRUE", True), ("yes", True), ("False", False)])
def test_writable_is_spelled_as_yaml_allows(layout: Layout, word: str, meaning: bool) -> None:
    layout.images.write_text(f"version: 4\nimages: {{a: {{project: /p, writable: {word}}}}}")
    assert ImageTable(layout)["a"].writable == meaning
    layout.images.write_text("version: 4\nimages: {a: {project: /p, writable: maybe}}")
    with pytest.raises(ImageError, match="a: writable must be true or false"):
        ImageTable(layout)["a"]
