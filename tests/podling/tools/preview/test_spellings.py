"""A value is found however often, and in whichever order, it was quoted or encoded."""

import base64
import html
import itertools
import json
import re
import shlex
import textwrap
from urllib.parse import quote, quote_plus

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from podling.kube import kinds
from podling.tools.preview.secrecy import Secrecy
from podling.tools.preview.state import key_of


def b64enc(text):
    return base64.b64encode(text.encode()).decode()


def to_json(text):
    quoted = json.dumps(text, ensure_ascii=False)
    return re.sub("[<>&]", lambda found: f"\\u{ord(found[0]):04x}", quoted)


WAYS = [
    to_json,
    json.dumps,
    ascii,
    html.escape,
    shlex.quote,
    quote,
    quote_plus,
    b64enc,
    lambda text: base64.encodebytes(f"{'user' * 12}:{text}".encode()).decode(),
    lambda text: repr(text.encode()),
    lambda text: textwrap.indent(text, "    "),
    lambda text: yaml.safe_dump({"a": text}, width=8),
    lambda text: yaml.safe_dump({"a": text}, width=8, default_style='"'),
    lambda text: yaml.safe_dump({"a": text}, width=8, default_style=">"),
]


def knowing(value):
    data = {"a": base64.b64encode(value if isinstance(value, bytes) else value.encode()).decode()}
    return Secrecy({key_of(kinds.SECRET, "default", "db"): {"data": data}})


def check(middle, ways):
    text = value = f"QZJ{middle}JZQ"
    for way in ways:
        text = way(text)
    shown = knowing(value).hide(f"before: {text}; after")
    assert re.fullmatch(r"before: .*\(hidden\).*; after", shown, re.DOTALL)
    assert not re.search("QZJ|JZQ", shown)


@pytest.mark.parametrize("middle", ["&<a b>'c\"", "\\n%41Ã¤😀+", "\none\n  two and more\n"])
def test_any_two_ways(middle):
    for ways in itertools.product(WAYS, repeat=2):
        check(middle, ways)


@pytest.mark.release
@given(st.text() | st.text("\\%&#;'\"nxu0241 \n+ä"), st.lists(st.sampled_from(WAYS), max_size=3))
def test_any_value(middle, ways):
    check(middle, ways)


@pytest.mark.parametrize(
    ("value", "text", "shown"),
    [
        ("nimda123", r"C:\nimda123", r"C:\(hidden)"),
        ("!@#$%&", r'"!@#$%\u0026"', '"(hidden)"'),
        ("pa$sword", "pa$$sword", "(hidden)"),
        ("first line\nsecond line", "# first line\n# second line", "# (hidden)\n# (hidden)"),
        ("a-long-token-that-a-log-cuts-off", "a-long-token-that-a-log...", "(hidden)..."),
        ("sesame", "map[a:[115 101 115 97 109 101]]", "map[a:[(hidden)]]"),
        ("sesame", "[]byte{0x73, 0x65, 0x73, 0x61, 0x6d, 0x65}", "[]byte{(hidden)}"),
        ("sesame", "736573616d65 ONSXGYLNMU======", "(hidden) (hidden)"),
        (b"\xff\x00\xfekey\x80", r'"\xff\x00\xfekey\x80"', '"(hidden)"'),
        ("sesame", r"a\tb%20c &amp; b3RoZXIgdGV4dA== \U99999999", None),
    ],
)
def test_only_the_value_is_hidden(value, text, shown):
    assert knowing(value).hide(text) == (shown or text)


def test_a_value_is_found_under_three_layers():
    check('"', [json.dumps] * 3)


def test_each_of_several_short_values_is_hidden():
    secrecy = Secrecy()
    secrecy.add([b"ab", b"cd"])
    assert secrecy.output("ab and cd") == "(hidden) and (hidden)"


def test_a_short_line_of_a_value_is_not_hidden_elsewhere():
    assert knowing("first line\nhost\nlast line").hide("host unknown") == "host unknown"


def test_a_short_value_that_begins_with_another_is_hidden_whole():
    secrecy = Secrecy()
    secrecy.add([b"a", b"a-b"])
    assert secrecy.output("a-b") == "(hidden)"
