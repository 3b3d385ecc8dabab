"""Which parser reads a file does not change what it means."""

import pytest

from podling.kube.encoding import config_files


@pytest.mark.parametrize(
    "resolve", [config_files.as_typed, config_files.as_text, config_files.unambiguous]
)
def test_an_escaped_emoji_does_not_change_the_other_values(resolve):
    values = '"a": [1, 3.10, true, null, "null", {"b": false}]'
    with_emoji = config_files.parse(f'{{{values}, "c": "\\ud83d\\ude80"}}', resolve)
    assert with_emoji == config_files.parse(f"{{{values}}}", resolve) | {"c": "\N{ROCKET}"}


def test_tabs_are_not_blamed_for_a_mistake_in_json():
    with pytest.raises(config_files.FileError) as refusal:
        config_files.parse('{\n\t"a": 1\n\t"b": 2}')
    assert "tab" not in str(refusal.value)
