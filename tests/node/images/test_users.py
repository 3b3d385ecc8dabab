from pathlib import Path

import pytest

from podling.node.images.descriptors import InvalidImage, User
from podling.node.images.users import find_user

PASSWD = "root:x:0:0:root:/root:/bin/sh\nbroken\nnginx:x:101:102:nginx:/srv/nginx:/bin/false\n"
GROUP = "root:x:0:\nnginx:x:102:\nweb:x:33:nginx,other\n"


@pytest.fixture
def layers(tmp_path: Path) -> list[Path]:
    for number, passwd in enumerate((PASSWD, "old:x:1:1::/:\n")):
        folder = tmp_path / str(number) / "etc"
        folder.mkdir(parents=True)
        (folder / "passwd").write_text(passwd)
        (folder / "group").write_text(GROUP)
    return [tmp_path / "0", tmp_path / "1"]


@pytest.mark.parametrize(
    ("wanted", "user"),
    [
        ("", User(0, 0, (), "/root")),
        ("nginx", User(101, 102, (33,), "/srv/nginx")),
        ("101", User(101, 102, (33,), "/srv/nginx")),
        ("nginx:web", User(101, 33, (33,), "/srv/nginx")),
        ("1000:1001", User(1000, 1001)),
        ("1000", User(1000, 0)),
    ],
)
def test_an_image_s_own_files_say_who_a_user_is(
    layers: list[Path], wanted: str, user: User
) -> None:
    assert find_user(layers, wanted) == user


@pytest.mark.parametrize(("wanted", "text"), [("old", "find user old"), ("0:no", "find group no")])
def test_a_name_that_the_image_does_not_know_is_refused(
    layers: list[Path], wanted: str, text: str
) -> None:
    with pytest.raises(InvalidImage, match=text):
        find_user(layers, wanted)


def test_an_image_without_such_files_knows_numbers(tmp_path: Path) -> None:
    assert find_user([tmp_path], "7") == User(7)


def test_a_number_is_never_taken_for_a_name(layers: list[Path]) -> None:
    (layers[0] / "etc/passwd").write_text("1000:x:0:0::/:\nbroken:x:1000:x::/:\n")
    (layers[0] / "etc/group").write_text("1001:x:0:\n")
    assert find_user(layers, "1000:1001") == User(1000, 1001)


def test_a_link_does_not_lead_to_the_files_of_the_node(layers: list[Path], tmp_path: Path) -> None:
    (tmp_path / "etc").symlink_to(layers[0] / "etc")
    assert find_user([tmp_path], "101") == User(101)


def test_a_link_is_followed_inside_the_image(layers: list[Path]) -> None:
    (layers[1] / "store").mkdir()
    (layers[0] / "etc/passwd").rename(layers[1] / "store/passwd")
    (layers[0] / "etc/passwd").symlink_to("/store/passwd")
    assert find_user(layers, "nginx").uid == 101
