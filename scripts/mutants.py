"""The small bugs that `scripts/mutate` plants, and how they get into a running process."""

import ast
import difflib
import functools
import sys
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from types import FunctionType

import libcst as cst
import libcst.matchers as match
from libcst.metadata import CodeRange, MetadataWrapper, WhitespaceInclusivePositionProvider
from mutmut.mutation.mutators import mutation_operators
from outer_functions import outer_functions

NOISY_OPERATORS = {"argument.removal", "assignment", "match", "string.lower", "string.upper"}
"""Nearly all of their mutants crash at once, or repeat another one."""
LEFT_ALONE = (cst.Annotation, cst.Assert, cst.Decorator, cst.Parameters, cst.Raise)
LAYOUT = (cst.BaseParenthesizableWhitespace, cst.Comma, cst.EmptyLine, cst.Import, cst.ImportFrom)
LOGGING = match.Call(match.Attribute(match.Name("log") | match.Name("logger")))
OPPOSITES = {"any": "all", "all": "any", "min": "max", "max": "min"}


def slips(node: cst.CSTNode) -> Iterator[tuple[cst.CSTNode, cst.CSTNode]]:
    """What mutmut lacks: a forgotten check, step, argument or half of a condition, and slips."""
    match node:
        case cst.If():
            yield node.test, cst.Name("False")
        case cst.CompIf():
            yield node.test, cst.Name("True")
        case cst.BooleanOperation():
            for half in (node.left, node.right):
                yield node, half.with_changes(lpar=[cst.LeftParen()], rpar=[cst.RightParen()])
        case cst.Expr() if match.findall(node, match.Name("super")):
            # Code can only be replaced by code with the same closure, which this name keeps.
            yield node, cst.Expr(cst.Name("super"))
        case (
            cst.Expr(value=cst.Call() | cst.Await() | cst.Yield())
            | cst.Del()
            | cst.AugAssign()
            | cst.Return(value=None)
            | cst.Assign(targets=[cst.AssignTarget(target=cst.Attribute() | cst.Subscript())])
        ):
            yield node, cst.Pass()
        case cst.Call(args=arguments):
            # Without a positional argument, nearly every call would crash.
            for dropped in (each for each in arguments if each.keyword):
                kept = [each for each in arguments if each is not dropped]
                yield node, node.with_changes(args=kept)
        case cst.Comparison(
            comparisons=[cst.ComparisonTarget(operator=operator, comparator=cst.Name(value="None"))]
        ):
            truth = cst.Call(cst.Name("bool"), [cst.Arg(node.left)])
            yield (
                node,
                cst.UnaryOperation(cst.Not(), truth) if isinstance(operator, cst.Is) else truth,
            )
        case cst.Name(value=name) if name in OPPOSITES:
            yield node, cst.Name(OPPOSITES[name])


def changes(node: cst.CSTNode) -> Iterator[tuple[cst.CSTNode, cst.CSTNode]]:
    """Yield parts of a tree, each with a replacement. Messages and the log stay as they are."""
    is_message = isinstance(node, cst.SimpleString) and " " in node.value
    is_logging = isinstance(node, cst.Expr) and match.matches(node.value, LOGGING)
    if is_message or is_logging or isinstance(node, LEFT_ALONE + LAYOUT):
        return
    for kind, name, operator in mutation_operators:
        if isinstance(node, kind) and name not in NOISY_OPERATORS:
            yield from ((node, replacement) for replacement in operator(node))
    yield from slips(node)
    for child in node.children:
        yield from changes(child)


@dataclass
class Mutant:
    source: Source
    text: str
    line: int
    statements: set[int]
    """The first lines of the statements of which a test must run one to notice the mutant."""
    constant: str = ""

    def describe(self) -> str:
        texts = self.source.text, self.text
        versions = (list(map(str.strip, each.splitlines())) for each in texts)
        difference = list(difflib.unified_diff(*versions, n=0))[2:]
        old, new = (" ".join(line[1:] for line in difference if line[0] == sign) for sign in "-+")
        return f"{old}  =>  {new}"


class Source:
    """A file to mutate. After `load`, its code can be replaced in the imported module."""

    def __init__(self, name: str, lines: Container[int]) -> None:
        self.name = name
        self.lines = lines
        parts = Path(name).with_suffix("").parts
        self.module_name = ".".join(("podling", *parts[parts[0] == "podling" :]))
        self.text = Path(name).read_text()
        self._tree = cst.parse_module(self.text)
        self.changes = list(changes(self._tree))

    @functools.cached_property
    def _spans(self) -> Mapping[cst.CSTNode, CodeRange]:
        wrapper = MetadataWrapper(self._tree, unsafe_skip_copy=True)
        return wrapper.resolve(WhitespaceInclusivePositionProvider)

    @functools.cached_property
    def _statements(self) -> list[ast.stmt]:
        return [each for each in ast.walk(ast.parse(self.text)) if isinstance(each, ast.stmt)]

    def mutant(self, node: cst.CSTNode, replacement: cst.CSTNode) -> Mutant | None:
        """Apply one of `changes`, unless it is outside of `lines`, functions and constants."""
        start = self._spans[node].start
        end = self._spans[node].end
        if start.line not in self.lines:
            return None
        lines = self.text.splitlines(keepends=True)
        head = "".join(lines[: start.line - 1]) + lines[start.line - 1][: start.column]
        tail = "".join(lines[end.line - 1 :])[end.column :]
        text = head + self._tree.code_for_node(replacement) + tail
        around = self._around(start.line)
        if any(isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef) for each in around):
            return Mutant(self, text, start.line, {around[-1].lineno})
        if constant := assigned_name(around[0]):
            uses = (self._around(n) for n, line in enumerate(lines, 1) if constant in line)
            return Mutant(self, text, start.line, {use[-1].lineno for use in uses if use}, constant)
        return None

    def _around(self, line: int) -> list[ast.stmt]:
        return [each for each in self._statements if each.lineno <= line <= each.end_lineno]

    def load(self, functions: Mapping[str, list[FunctionType]]) -> None:
        """`functions` has all functions of the process, by the names of their files."""
        self.module = sys.modules[self.module_name]
        self.path = self.module.__file__
        self._functions = functions.get(self.path, [])

    def watch(self, statements: set[int], reached: set[tuple[str, int]]) -> None:
        """Have these statements add themselves to `reached`. Tracing would slow all code down."""
        self.module._reach = lambda line: reached.add((self.name, line))
        self._replace(self.with_probes(statements))

    def with_probes(self, statements: set[int]) -> ast.Module:
        """Return the program with a call of `_reach` before each of these statements."""

        class Probes(ast.NodeTransformer):
            def visit(self, node):
                self.generic_visit(node)
                if not isinstance(node, ast.stmt) or node.lineno not in statements:
                    return node
                return [*ast.parse(f"_reach({node.lineno})").body, node]

        return Probes().visit(ast.parse(self.text))

    def plant(self, mutant: Mutant) -> None:
        if mutant.constant:
            self._plant_constant(mutant.constant, mutant.text)
        else:
            self._replace(mutant.text)

    def _replace(self, program: str | ast.Module) -> None:
        versions = (compile(each, self.path, "exec") for each in (self.text, program))
        for original, changed in zip(*map(outer_functions, versions), strict=True):
            for function in self._functions:
                if function.__code__ == original and original.co_freevars == changed.co_freevars:
                    function.__code__ = changed

    def _plant_constant(self, name: str, text: str) -> None:
        """Assign a constant again, and then the others of its module that are made from it."""
        changed = {name}
        for statement in filter(assigned_name, ast.parse(text).body):
            if changed & {each.id for each in ast.walk(statement) if isinstance(each, ast.Name)}:
                changed.add(assigned_name(statement))
                self._assign(statement)

    def _assign(self, statement: ast.stmt) -> None:
        name = assigned_name(statement)
        original = getattr(self.module, name)
        exec(compile(ast.Module([statement], []), self.path, "exec"), vars(self.module))  # noqa: S102
        for module_name, module in list(sys.modules.items()):
            if (
                module_name.startswith(("podling.", "tests."))
                and vars(module).get(name) is original
            ):
                setattr(module, name, getattr(self.module, name))


def assigned_name(statement: ast.stmt) -> str:
    match statement:
        case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)):
            return name
    return ""
