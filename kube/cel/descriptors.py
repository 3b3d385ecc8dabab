"""Describes declared types as protobuf messages, which is how the CEL library declares objects.

Only the type checker sees these messages; at run time an object is a map. A type that protobuf
cannot express, such as a list of lists, is declared as holding anything.
"""

import re
from collections.abc import Iterable

from google.protobuf import descriptor_pb2, duration_pb2, struct_pb2, timestamp_pb2
from google.protobuf.descriptor_pb2 import DescriptorProto, FieldDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool

from podling.kube.cel.declarations import Declared

_WELL_KNOWN = (struct_pb2, timestamp_pb2, duration_pb2)
_SCALARS = {
    "int": FieldDescriptorProto.TYPE_INT64,
    "double": FieldDescriptorProto.TYPE_DOUBLE,
    "bool": FieldDescriptorProto.TYPE_BOOL,
    "string": FieldDescriptorProto.TYPE_STRING,
    "bytes": FieldDescriptorProto.TYPE_BYTES,
}
_MESSAGES = {
    "timestamp": "google.protobuf.Timestamp",
    "duration": "google.protobuf.Duration",
    "dyn": "google.protobuf.Value",
    "list": "google.protobuf.ListValue",
    "map": "google.protobuf.Struct",
}


_ANY_MAP = Declared("map", 2)


class TypeNames:
    """Builds the protobuf messages that one expression needs, and gives each declared type a CEL
    name.
    """

    def __init__(self, expression: str, opaque: Iterable[str]) -> None:
        """`opaque` lists the full names of the types that have no fields."""
        self._words = set(re.findall(r"\w+", expression))
        self.pool = DescriptorPool()
        for module in _WELL_KNOWN:
            self.pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
        for name in opaque:
            package, _, message = name.rpartition(".")
            self._add(package, [DescriptorProto(name=message)], file=name)
        self._messages: list[DescriptorProto] = []
        self._names: dict[int, str] = {}

    def name(self, declared: Declared, suggested: str) -> str:
        """Return a type's name in CEL syntax. Object types inside it are named after
        `suggested`.
        """
        if declared.kind == "object":
            return self._object(declared, suggested)
        if declared.element is None:
            return declared.kind
        element = self.name(declared.element, f"{suggested}_item")
        return f"list<{element}>" if declared.kind == "list" else f"map<string,{element}>"

    def finish(self) -> DescriptorPool:
        """Return the descriptor pool. Call this after every type has been named."""
        self._add("", self._messages, file="declared")
        return self.pool

    def _object(self, declared: Declared, suggested: str) -> str:
        if id(declared) not in self._names:
            self._names[id(declared)] = suggested
            message = DescriptorProto(name=suggested)
            # The names are never used in JSON, so having both `a_b` and `aB` is not a conflict.
            message.options.deprecated_legacy_json_field_conflicts = True
            self._messages.append(message)
            named = [(name, field) for field in declared.fields.values() for name in field.names]
            # Only the fields that the expression names are declared; a schema may have thousands.
            used = (each for each in named if each[0] in self._words)
            for number, (identifier, field) in enumerate(used, 1):
                self._add_field(message, number, identifier, field.declared)
        return self._names[id(declared)]

    def _add_field(
        self, message: DescriptorProto, number: int, identifier: str, declared: Declared
    ) -> None:
        field = message.field.add(
            # 19000 to 19999 are protobuf's own.
            name=identifier, number=number if number < 19000 else number + 1000,
            json_name=identifier, label=FieldDescriptorProto.LABEL_OPTIONAL,
        )  # fmt: skip
        suggested = f"{message.name}_{identifier}"
        element = declared.element
        if element is not None and element.kind not in ("list", "map"):
            field.label = FieldDescriptorProto.LABEL_REPEATED
            if declared.kind == "list":
                self._set_type(field, element, f"{suggested}_item")
            else:
                self._set_map(field, message, element, suggested)
        else:
            self._set_type(field, declared, suggested)

    def _set_type(self, field: FieldDescriptorProto, declared: Declared, suggested: str) -> None:
        if declared.kind in _SCALARS:
            field.type = _SCALARS[declared.kind]
            return
        field.type = FieldDescriptorProto.TYPE_MESSAGE
        known = _MESSAGES.get(declared.kind)
        field.type_name = f".{known or self._object(declared, suggested)}"

    def _set_map(
        self, field: FieldDescriptorProto, message: DescriptorProto, element: Declared, name: str
    ) -> None:
        """Declare a map field the protobuf way: as a repeated entry of a nested `...Entry`
        message.
        """
        entry_name = re.sub("(?:^|_+)(.?)", lambda part: part[1].upper(), field.name) + "Entry"
        if any(nested.name == entry_name for nested in message.nested_type):
            # `fooBar` beside `foo_bar`: protobuf would mix up their entries.
            return self._set_type(field, _ANY_MAP, name)
        entry = message.nested_type.add(name=entry_name)
        entry.options.map_entry = True
        optional = FieldDescriptorProto.LABEL_OPTIONAL
        entry.field.add(name="key", number=1, type=_SCALARS["string"], label=optional)
        value = entry.field.add(name="value", number=2, label=optional)
        self._set_type(value, element, f"{name}_value")
        field.type = FieldDescriptorProto.TYPE_MESSAGE
        field.type_name = f".{message.name}.{entry_name}"
        return None

    def _add(self, package: str, messages: Iterable[DescriptorProto], file: str) -> None:
        described = descriptor_pb2.FileDescriptorProto(
            name=f"{file}.proto", package=package, syntax="proto2", message_type=messages,
            dependency=[module.DESCRIPTOR.name for module in _WELL_KNOWN],
        )  # fmt: skip
        self.pool.AddSerializedFile(described.SerializeToString())
