"""`scripts/mutate` finds the functions into which it plants its bugs."""

import runpy
from pathlib import Path

SCRIPT = Path(__file__).parents[2] / "scripts/outer_functions.py"
PROGRAM = """
def plain():
    def inner(): ...
def generic[T](value: T) -> T: ...
class Box[T]:
    def method(self) -> T: ...
    async def both[U](self) -> U: ...
anonymous = lambda: None
"""


def test_generic_functions_and_the_methods_of_generic_classes_are_found_like_the_others():
    found = runpy.run_path(str(SCRIPT))["outer_functions"](compile(PROGRAM, "program", "exec"))
    names = [each.co_qualname for each in found if each.co_name != "__annotate__"]
    assert names == ["plain", "generic", "Box.method", "Box.both"]
