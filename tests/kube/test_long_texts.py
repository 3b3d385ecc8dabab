"""Parsers of users' text on a megabyte that a backtracking expression would take hours for."""

from podling.controlplane.apiserver.strategies.certificates import pem_blocks
from podling.kube.custom import formats
from podling.kube.objects import field_paths, label_selectors

MEGABYTE = 1_000_000


def test_a_field_path_full_of_opening_brackets_has_no_subscript():
    path = "a" + "['" * MEGABYTE

    assert field_paths.split(path) == (path, None)


def test_digits_without_a_unit_are_no_duration():
    assert not formats.find("string", "duration")("1" * MEGABYTE)


def test_a_uri_may_have_a_very_long_address_in_brackets():
    assert formats.find("string", "uri")(f"http://[:{'a' * MEGABYTE}]/")


def test_spaces_after_a_selector_are_ignored():
    assert label_selectors.parse("a=b" + " " * MEGABYTE) == label_selectors.parse("a=b")


def test_beginnings_of_blocks_that_look_like_headers_are_no_pem():
    assert not list(pem_blocks.parse("-----BEGIN a:b-----\n" * (MEGABYTE // 10)))
