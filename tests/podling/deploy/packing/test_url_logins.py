"""A login in the URL of an index or a dependency stays on the user's machine."""

import pytest

from podling.deploy.packing import url_logins
from tests.podling.deploy.packing.made_projects import SITE, pack, shop, stored, write

LOGIN = "me:hush@"


def packed_text(tmp_path, name, text, encoding="utf-8"):
    file = write(tmp_path, {name: ""}) / name
    file.write_bytes(text.encode(encoding))
    content = url_logins.removed_from(str(file))
    return None if content is None else content.decode(encoding)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("requirements.txt", "--index-url https://me:hush@packages.example/simple\r\nflask\r\n"),
        ("requirements/prod.txt", "a @ git+https://me:hush@code.example/a@v1"),
        ("dev-requirements.in", "-i http://me:hush@packages.example"),
        ("pyproject.toml", 'url = "https://me:hush@packages.example/" # by é@example.com'),
        ("Pipfile.lock", '{"url": "https://me:hush@packages.example"}'),
        ("pylock.prod.toml", 'url = "https://me:hush@packages.example/a.whl"'),
        ("package.json", '{"a": "git+https://me:hush@code.example/a#v1"}'),
        ("package.json", '{"a": "https://me:hush@code.example/@a/b.tgz"}'),
        ("yarn.lock", '  resolved "https://me:hush@packages.example/@a/b"'),
        ("a-1.dist-info/METADATA", "Name: a\nRequires-Dist: b @ https://me:hush@code.example/b"),
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_only_the_login_is_removed(tmp_path, name, text, encoding):
    assert packed_text(tmp_path, name, text, encoding) == text.replace(LOGIN, "")


@pytest.mark.parametrize("login", ["token@", "me@example.com:hush@", "${USER}:hush@"])
def test_a_token_and_an_address_are_logins_too(tmp_path, login):
    assert packed_text(tmp_path, "requirements.txt", f"https://{login}a/") == "https://a/"


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("requirements.txt", "-i https://${USER}:${WORD}@packages.example"),
        ("requirements.txt", "-i https://__token__:$WORD@packages.example"),
        ("requirements.txt", "git+ssh://git@code.example/a https://code.example/a@v1"),
        ("pyproject.toml", 'database = "postgresql://me:hush@db/shop"'),
        ("package.json", '{"start": "serve --couch http://me:hush@couch/shop"}'),
        ("a-1.dist-info/METADATA", "Name: a\n\nUse a proxy such as http://me:hush@proxy/"),
        ("requirements-app/feeds.txt", "https://me:hush@feeds.example/"),
        ("settings.py", 'SEARCH = "https://me:hush@search/"'),
    ],
)
def test_variables_and_an_application_s_own_urls_are_kept(tmp_path, name, text):
    assert packed_text(tmp_path, name, text) is None


def test_a_packed_project_has_no_login_unless_its_file_is_included(tmp_path):
    image, url = shop(tmp_path / "shop"), f"https://{LOGIN}code.example/a"
    names = (
        "requirements.txt",
        "node_modules/.package-lock.json",
        f".venv/{SITE}/a-1.dist-info/direct_url.json",
    )
    write(tmp_path / "shop", dict.fromkeys(names, url))

    def texts(packed):
        layers = stored(tmp_path / "c", packed).layers
        files = (layer / "app" / name for name in names for layer in layers)
        return [each.read_text() for each in files if each.exists()]

    packed = pack(tmp_path / "c", image)
    assert texts(packed) == ["https://code.example/a"] * 3
    assert any("logins" in each and "requirements.txt" in each for each in packed.notes)
    assert (tmp_path / "shop/requirements.txt").read_text() == url
    assert texts(pack(tmp_path / "c", image, "requirements.txt")).count(url) == 1
