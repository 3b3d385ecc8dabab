"""The escapes that other languages and terminals write."""

import pytest

from podling.tools.preview import escapes


@pytest.mark.parametrize(
    ("text", "plain"),
    [
        (r"\303\244", "ä"),
        (r"\x80\xe4", "\x80ä"),
        (r"\ud83d\ude00 \ud83d", "😀 \ufffd"),
        (r"\U0001f600\u{e4}", "😀ä"),
        ("\x1b[1;31mred\x1b[0m", "red"),
        ("it''s", "it's"),
    ],
)
def test_one_layer_is_undone(text, plain):
    assert escapes.may_be_in(text)
    assert escapes.ESCAPE.sub(escapes.undo, text) == plain
