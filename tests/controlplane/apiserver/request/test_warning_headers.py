import pytest

from podling.controlplane.apiserver.request import warning_headers
from podling.controlplane.apiserver.request.warning_headers import TEXT_MAX, TOTAL_MAX


@pytest.mark.parametrize(
    "texts", [[], ["one"], ['a "b"', "c, d", "\\"], ["x" * TOTAL_MAX], ["x" * 100] * 40]
)
def test_warnings_are_read_back(texts: list[str]) -> None:
    assert warning_headers.decode(warning_headers.encode(texts)) == texts


def test_any_letter_is_kept_and_a_text_with_a_control_character_is_left_out() -> None:
    texts = ["a\r\nSet-Cookie: b", "größe 大", "tab\t", "lone \ud800"]
    assert warning_headers.encode(texts) == {"Warning": '299 - "größe 大"'}
    assert warning_headers.encode(texts[:1]) == {}


@pytest.mark.parametrize(
    ("texts", "shown"),
    [
        (["x" * (TOTAL_MAX + 1)], [TEXT_MAX]),
        (["x" * 1000] * 10, [TEXT_MAX] * 10),
        (["x" * 1000] * 1000, [TEXT_MAX] * 16),
        (["x" * 100] * 1000, [100] * 41),
    ],
)
def test_many_warnings_are_cut_short(texts: list[str], shown: list[int]) -> None:
    found = warning_headers.decode(warning_headers.encode(texts))
    assert [len(text) for text in found] == shown
