"""Has a release write an image store on overlayfs, and copies it to `images`.

`record.py` runs this with the release's Python, in a mount namespace and in a directory that has an
image layout. It calls the code that the runtime calls, because a cluster holds layers without a
manifest only if their image has lost its name before the container could hold it.
"""

import shutil
import subprocess
from pathlib import Path

from podling.node.images import archives
from podling.node.images.image_store import ImageStore

MOUNT = """mkdir top; mount -t tmpfs none top; cd top; mkdir lower upper work merged
    mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work,userxattr none merged
"""

if __name__ == "__main__":
    subprocess.check_call(["sh", "-ec", MOUNT])
    store = ImageStore(Path("top/merged/images").absolute())
    archives.load_folder(store, Path("layout"), "", "")
    held = store.find("held:1")
    (container := Path("container.json")).touch()
    store.hold_layers({*held.layers}, container)
    store.remove(held)
    shutil.copytree(store.folder, "images")
