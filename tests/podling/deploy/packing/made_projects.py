"""A small project whose environments look as if pip, uv and npm had filled them."""

import shutil
import sys
import venv
from pathlib import Path

import pytest

from podling.cluster import platforms
from podling.cluster.layout import Layout
from podling.deploy.packing import packing
from podling.node.images import descriptors, references
from podling.node.images.image_store import ImageStore
from podling.node.images.mapped_images import MappedImage

needs_git = pytest.mark.skipif(not shutil.which("git"), reason="git is not installed")
SITE = f"lib/python{sys.version_info.major}.{sys.version_info.minor}/site-packages"
FINDER = """\
import sys
from importlib.util import spec_from_file_location
MAPPING = {{'found': {path!r}}}
class Finder:
    def find_spec(name, *others):
        return spec_from_file_location(name, MAPPING[name]) if name in MAPPING else None
sys.meta_path.append(Finder)
"""
SHOW = "import found, shop; print(shop.WORD, found.WORD)\n"


def write(folder: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755 if text.startswith("#!") else 0o644)
    return folder


def shop(project: Path, environment: Path | None = None) -> MappedImage:
    """Write a project with a virtual environment and `node_modules`, and return its mapping.

    Its scripts `show` and `long` and its module `shown` print "old found".
    """
    environment = environment or project / ".venv"
    venv.create(environment, symlinks=True)
    python = environment / "bin/python"
    installed = {
        "bin/show": f"#!{python}\n{SHOW}",
        "bin/long": f"#!/bin/sh\n'''exec' '{python}' \"$0\" \"$@\"\n' '''\n{SHOW}",
        f"{SITE}/shown.py": SHOW,
        f"{SITE}/shop.pth": f"{project}/src\nimport __editable___found_finder\n",
        f"{SITE}/__editable___found_finder.py": FINDER.format(path=f"{project}/other/found.py"),
    }
    write(environment, installed)
    own = {
        "src/shop.py": "WORD = 'old'\n",
        "other/found.py": "WORD = 'found'\n",
        "node_modules/tool/run": "#!/bin/sh\necho tool\n",
    }
    write(project, own)
    (project / "node_modules/.bin").mkdir()
    (project / "node_modules/.bin/tool").symlink_to("../tool/run")
    paths = {"/bin2/show": [f"{environment}/bin/show"]}
    return MappedImage(["sleep", "600"], "", paths, project=str(project), venv=str(environment))


def pack(cluster: Path, image: MappedImage, *include: str) -> packing.Packed:
    layout = Layout(cluster)
    layout.image_store.mkdir(parents=True, exist_ok=True)  # So that it has no subordinate IDs.
    return packing.pack(layout, "shop", image, [*map(Path, include)])


def plain(project, *command, **settings):
    return MappedImage(command, project=str(project), **settings)


def stored(cluster, packed):
    return ImageStore(Layout(cluster).image_store).find(packed.name)


def files(cluster, packed):
    top = stored(cluster, packed).layers[0] / "app"
    paths = (path for path in top.rglob("*") if path.parent.name != "__pycache__")
    return {str(path.relative_to(top)) for path in paths if not path.is_dir()}


def pack_whole(layout, name, directory):
    """Pack a data folder as an image, and name it in the store as a cluster would
    after an upload.
    """
    store = ImageStore(layout.image_store)
    with store.fetching():
        to = packing.Destination(layout.image_store, platforms.own(), layout)
        packed = packing.stage_whole(to, name, directory)
        manifest = descriptors.describe(store.blob(packed.name.rpartition("@")[2]).read_bytes())
        store.name(references.parse(packed.name), manifest, pinned=True)
    return packed
