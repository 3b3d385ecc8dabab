r"""Reads the files in `cases`. An indented line continues the line before it.

    let NAME = TEXT            `$NAME` stands for the text; those of `common.txt` hold in all files
    == TITLE                   begins a case
    for NAME = A | B           repeats the case for each value; several such lines multiply
    for ONE, TWO = A ; B | ... the same for values that belong together
    VERB TARGET [Header=value]... [BODY]

`player` describes the verbs and targets. A body is YAML and is sent as JSON, unless it begins with
`raw`, after which `\n` is a line break. These are replaced anywhere in a step:

    $ID                        the case's namespace, which also serves as a unique name
    $GROUP                     the API group of the case's custom kind
    ${2.metadata.uid}          a value in the answer to the second step
    <<TEXT*COUNT>>             the text so many times, with `#` replaced by 0, 1, 2 and so on
"""

import hashlib
import itertools
import re
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).with_name("cases")
TOPICS = sorted(path.stem for path in FOLDER.glob("*.txt") if path.stem != "common")


@dataclass(frozen=True)
class Case:
    title: str
    variant: str
    steps: tuple[str, ...]

    @property
    def id(self):
        """A name that changes with the steps, so that an outdated answer is never used."""
        return "c" + hashlib.sha256("\n".join(self.steps).encode()).hexdigest()[:9]


def read(topic):
    """Return the cases of a file by their title."""
    text = "".join((FOLDER / f"{name}.txt").read_text() for name in ("common", topic))
    texts = {}
    blocks = {}
    for line in re.sub(r"\n +", " ", text).splitlines():
        if line.startswith("let "):
            name, _, value = line.removeprefix("let ").partition(" = ")
            texts[name] = _substitute(value, texts)
        elif line.startswith("== "):
            title = line.removeprefix("== ")
            assert title not in blocks, f"two cases are called {title!r}"
            blocks[title] = []
        elif line and not line.startswith("#"):
            blocks[title].append(_substitute(line, texts))
    return {title: list(_variants(title, lines)) for title, lines in blocks.items()}


def _variants(title, lines):
    choices = {}
    steps = []
    for line in lines:
        if loop := re.fullmatch(r"for ([\w, ]+?) =(.*)", line):
            choices[loop[1]] = [value.strip() for value in loop[2].split(" | ")]
        else:
            steps.append(line)
    for values in itertools.product(*choices.values()):
        chosen = {}
        for names, value in zip(choices, values, strict=True):
            chosen.update(zip(names.split(", "), value.split(" ; "), strict=True))
        variant = " / ".join(value[:60] for value in values)
        yield Case(title, variant, tuple(_substitute(step, chosen) for step in steps))


def _substitute(line, texts):
    return re.sub(r"\$([A-Z][A-Z_]*)", lambda match: texts.get(match[1], match[0]), line)


def expand(step, case, answers):
    """Return a step as it is sent, given the bodies of the earlier answers."""

    def earlier_value(match):
        number, *path = match[1].split(".")
        value = answers[int(number) - 1]
        for key in path:
            value = value[int(key)] if isinstance(value, list) else value.get(key, {})
        return str(value)

    def repeated(match):
        if "#" not in match[1]:
            return match[1] * int(match[2])
        return "".join(match[1].replace("#", str(index)) for index in range(int(match[2])))

    step = _substitute(step, {"ID": case.id, "GROUP": f"{case.id}.example.com"})
    step = re.sub(r"\$\{([\w.]+)\}", earlier_value, step)
    return re.sub(r"<<(.+?)\*(\d+)>>", repeated, step)
