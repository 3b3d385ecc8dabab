import pytest

from podling.node.images import references
from podling.node.images.registry_settings import RegistrySettings

HUB = "https://registry-1.docker.io/v2/library/nginx/"


@pytest.mark.parametrize(
    ("mirrors", "image", "urls"),
    [
        ("", "nginx", [HUB]),
        ("", "localhost:5000/a", ["http://localhost:5000/v2/a/"]),
        ("https://m.io/", "nginx", ["https://m.io/v2/library/nginx/", HUB]),
        ("m.io", "ghcr.io/a", ["https://ghcr.io/v2/a/"]),
        ("ghcr.io=http://m:1/gh,*=[::1]:2", "ghcr.io/a",
         ["http://m:1/v2/gh/a/", "http://[::1]:2/v2/a/", "https://ghcr.io/v2/a/"]),
    ],
)  # fmt: skip
def test_the_mirrors_of_a_registry_come_before_it(
    mirrors: str, image: str, urls: list[str]
) -> None:
    endpoints = RegistrySettings.parse(mirrors, "").endpoints(references.parse(image))
    assert [each.url for each in endpoints] == urls


@pytest.mark.parametrize(
    ("mirrors", "insecure"), [("ftp://m.io", ""), ("a.io=", ""), ("", "http://r.io"), ("", "*")]
)
def test_what_names_no_registry_is_refused(mirrors: str, insecure: str) -> None:
    with pytest.raises(ValueError, match="is not"):
        RegistrySettings.parse(mirrors, insecure)
