"""How the kubelet tells Podling's runtime which volumes of a container outlast its pod.

CRI asks about an image before it names any mount, and the host path of a subPath or a CSI volume
differs for each pod. So the container's ImageSpec has an annotation that maps each writable mount
path to a stable name: the absolute path of a directory, or else `csi:NAME` or `nfs:NAME`.
"""

import json
from collections.abc import Mapping

from podling.node.cripb import api_pb2 as cri

ANNOTATION = "podling.io/lasting-volumes"


def annotations(volumes: Mapping[str, str]) -> dict[str, str]:
    return {ANNOTATION: json.dumps(volumes)} if volumes else {}


def of(image: cri.ImageSpec) -> dict[str, str]:
    return dict(json.loads(image.annotations.get(ANNOTATION, "{}")))
