"""Commands that run at the same time all take effect."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.node.images import made_images

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]
NAMES = ("first", "second", "third")


def together(podling, *lines):
    """Run each line once for each name."""
    calls = [line.format(name).split() for line in lines for name in NAMES]
    with ThreadPoolExecutor(len(calls)) as pool:
        list(pool.map(lambda call: podling(*call), calls))


def test_none_undoes_another(podling, tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    for name in NAMES:
        layers = [made_images.layer({"base": b"shared"}), made_images.layer({name: b"own"})]
        made_images.write_layout(tmp_path / name, {f"loaded-{name}:1": made_images.image(layers)})

    together(
        podling,
        "image map mapped-{} -- true",
        f"image load {tmp_path}/{{}}",
        "up --replicas=1 --nodes=0",
    )
    together(
        podling,
        "kubeconfig --merge --name merged-{}",
        "chaos api add fail --code=503 --user=failed-{}",
        "snapshot save saved-{}",
        f"backup {tmp_path}",
    )

    shown = podling("image", "list") + podling("chaos", "api", "list") + podling("snapshot", "list")
    shown += (tmp_path / "config").read_text()
    for what in ("mapped", "loaded", "merged", "failed", "saved"):
        assert all(f"{what}-{name}" in shown for name in NAMES), shown
    assert len(list(tmp_path.glob("*.tar.gz*"))) == len(NAMES)
