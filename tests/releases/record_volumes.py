"""Has a release record a volume of a stand-in and one of a real image, in the given directory.

`record.py` runs this with the release's Python. It calls the code that the runtime calls, so that
neither PostgreSQL nor its image is needed.
"""

import sys
from pathlib import Path

from podling.node import lasting_volumes
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images.catalogue import IMAGES
from podling.node.runtime.official_images.written_volumes import WrittenVolumes

if __name__ == "__main__":
    volumes = Path(sys.argv[1])
    for name in ("stand-in", "real"):
        (volumes / name).mkdir(parents=True)
        (volumes / name / "PG_VERSION").touch()
    postgres = IMAGES["postgres"]
    mounted = lasting_volumes.annotations({postgres.data_directory: str(volumes / "stand-in")})
    written = WrittenVolumes(volumes)
    written.add(postgres, cri.ContainerConfig(image=cri.ImageSpec(annotations=mounted)))
    written.add_real([str(volumes / "real")], postgres)
