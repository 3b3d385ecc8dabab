"""Generated scenarios as data, which can be run, printed as source code and made smaller."""

from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Call:
    """A postponed call of a function of `steps` or `objects`. Its keywords are all optional."""

    function: object
    arguments: tuple
    keywords: dict

    def __call__(self):
        keywords = {name: _value(each) for name, each in self.keywords.items()}
        return self.function(*map(_value, self.arguments), **keywords)

    def __repr__(self):
        keywords = [f"{name}={value!r}" for name, value in self.keywords.items()]
        return f"{self.function.__name__}({', '.join([*map(repr, self.arguments), *keywords])})"

    def smaller(self):
        """Yield this call without each of its keywords, and those of its arguments."""
        for name in self.keywords:
            kept = {other: value for other, value in self.keywords.items() if other != name}
            yield replace(self, keywords=kept)
        for arguments in _with_one_smaller(self.arguments):
            yield replace(self, arguments=arguments)


@dataclass(frozen=True)
class Script:
    """The steps of a scenario. The first creates its nodes, so it always stays."""

    calls: tuple[Call, ...]

    def __call__(self):
        return [each() for each in self.calls]

    def __str__(self):
        return "\n".join(f"    yield {each!r}" for each in self.calls)

    def smaller(self):
        """Yield the scripts that lack one step, and then those that lack one optional field."""
        for index in range(1, len(self.calls)):
            yield Script(self.calls[:index] + self.calls[index + 1 :])
        yield from map(Script, _with_one_smaller(self.calls))


def call(function, *arguments, **keywords):
    return Call(function, arguments, keywords)


def _value(argument):
    if isinstance(argument, list):
        return [_value(each) for each in argument]
    return argument() if isinstance(argument, Call) else argument


def _with_one_smaller(values):
    for index, value in enumerate(values):
        if isinstance(value, Call):
            for smaller in value.smaller():
                yield (*values[:index], smaller, *values[index + 1 :])
