"""The arguments and results of kinds as JSON, checked against their type annotations."""

import dataclasses
import enum
import json
import typing
from collections import abc
from collections.abc import Callable, Mapping
from datetime import date, datetime, time
from decimal import Decimal
from functools import partial
from types import NoneType
from typing import Any, Literal
from uuid import UUID

Decoder = Callable[[Any], Any]
"""Turns parsed JSON into a value of one type, or raises `Mismatch`."""

NAMES = {NoneType: "null", bool: "a boolean", int: "an integer", float: "a number", str: "a string"}
NAMES |= {list: "an array", dict: "an object"}
FROM_TEXT: dict[object, Decoder] = {kind: kind.fromisoformat for kind in (datetime, date, time)}
FROM_TEXT |= {UUID: UUID, Decimal: Decimal}
COLLECTIONS: dict[object, Callable[[Any], object]] = {list: list, set: set, frozenset: frozenset, tuple: tuple}
COLLECTIONS |= {abc.Sequence: list, abc.Collection: list, abc.Iterable: list, abc.Set: set}


class Mismatch(Exception):
    """A value does not have its type. The text leaves the value out, because errors are logged and grouped."""

    def __init__(self, problem: str, *path: object) -> None:
        self.problem, self.path = problem, list(path)

    def __str__(self) -> str:
        return f"the field {'.'.join(map(str, self.path))} {self.problem}" if self.path else f"it {self.problem}"


def _plain(value: Any) -> object:
    """What stands in JSON for a value that has no form of its own there."""
    if hasattr(value, "model_dump"):  # pydantic
        return value.model_dump(mode="json", by_alias=True, round_trip=True)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value) if field.init}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, UUID | Decimal):
        return str(value)
    if isinstance(value, abc.Set):
        return list(value)
    raise TypeError(f"a value of the type {type(value).__name__} cannot be stored as JSON")


encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False, ensure_ascii=True, default=_plain).encode


def decode(decoder: Decoder, text: bytes | str) -> Any:
    try:
        value = json.loads(text)
    except (ValueError, RecursionError):
        raise Mismatch("is not JSON") from None
    return decoder(value)


def _exactly(kind: type, value: Any) -> Any:
    if type(value) is kind:
        return value
    # JSON has only one type for numbers.
    if kind is float and type(value) is int or kind is int and type(value) is float and value.is_integer():
        return kind(value)
    raise Mismatch(f"must be {NAMES[kind]}, not {NAMES[type(value)]}")


def _at(place: object, decoder: Decoder, value: Any) -> Any:
    try:
        return decoder(value)
    except Mismatch as mismatch:
        mismatch.path.insert(0, place)
        raise


def _converted(kind: Any, convert: Decoder, value: Any) -> Any:
    try:
        return convert(value)
    except (ValueError, ArithmeticError):
        raise Mismatch(f"is not a valid {kind.__name__}") from None


def _one_of(choices: tuple[object, ...], value: Any) -> object:
    for choice in choices:
        if value == (choice.value if isinstance(choice, enum.Enum) else choice):
            return choice
    raise Mismatch(f"must be one of {', '.join(map(encode, choices))}")


def _is_lossless(decoded: object, value: Any) -> bool:
    try:
        return bool(json.loads(encode(decoded)) == value)
    except (TypeError, ValueError):
        return False


def _best_match(decoders: list[Decoder], value: Any) -> Any:
    """Several types of a union can fit, because unknown fields are ignored. The first that loses nothing is taken."""
    matches, mismatches = [], []
    for decoder in decoders:
        try:
            matches.append(decoder(value))
        except Mismatch as mismatch:
            mismatches.append(mismatch)
    if not matches:
        raise max(mismatches, key=lambda mismatch: len(mismatch.path))  # The deepest one was probably meant.
    if len(matches) == 1:
        return matches[0]
    return next((match for match in matches if _is_lossless(match, value)), matches[0])


def _tuple(decoders: list[Decoder], value: Any) -> tuple[object, ...]:
    if len(_exactly(list, value)) != len(decoders):
        raise Mismatch(f"must have {len(decoders)} elements")
    return tuple(_at(index, decoder, value[index]) for index, decoder in enumerate(decoders))


def _pydantic(model: Any, value: Any) -> object:
    try:
        return model.model_validate_json(json.dumps(value))
    except ValueError as error:
        first = typing.cast(Any, error).errors()[0]
        raise Mismatch(f"is invalid: {first['msg']}", *first["loc"]) from None


def _required_keys(kind: Any) -> set[str]:
    """Those of a TypedDict. Its own list is wrong if its annotations are strings."""
    required = set()
    for name, hint in typing.get_type_hints(kind, include_extras=True).items():
        while (mark := typing.get_origin(hint)) in (typing.ReadOnly, typing.Annotated):
            hint = typing.get_args(hint)[0]
        if mark is typing.Required or mark is not typing.NotRequired and name in kind.__required_keys__:
            required.add(name)
    return required


class Fields:
    """Decodes an object into a dict. Other fields are ignored, so that a release can add or remove one."""

    def __init__(self, required: abc.Set[str]) -> None:
        self.decoders: dict[str, Decoder] = {}
        self._required = required

    def __call__(self, value: Any) -> dict[str, Any]:
        given, decoded = _exactly(dict, value), {}
        try:  # This runs for every job, so it saves the call of `_at` for each field.
            for name, decoder in self.decoders.items():
                if name in given:
                    decoded[name] = decoder(given[name])
                elif name in self._required:
                    raise Mismatch("is missing")
        except Mismatch as mismatch:
            mismatch.path.insert(0, name)
            raise
        return decoded


class Decoders:
    """Builds the decoders of types, which may refer to themselves."""

    def __init__(self) -> None:
        self._records: dict[object, Decoder] = {}

    def fields(self, hints: Mapping[str, Any], required: abc.Set[str]) -> Fields:
        fields = Fields(required)
        fields.decoders.update((name, self.of(hint)) for name, hint in hints.items())
        return fields

    def of(self, hint: Any) -> Decoder:
        """Raises `TypeError` if JSON cannot hold the type."""
        kind, parameters = typing.get_origin(hint) or hint, typing.get_args(hint)
        if kind in (Any, object):
            return lambda value: value
        if kind in (None, NoneType, bool, int, float, str):
            return partial(_exactly, kind or NoneType)
        if kind in FROM_TEXT:
            return lambda value: _converted(kind, FROM_TEXT[kind], _exactly(str, value))
        if kind is Literal:
            return partial(_one_of, parameters)
        if kind is typing.Union:
            return partial(_best_match, [self.of(parameter) for parameter in parameters])
        if kind is tuple and parameters and parameters[-1] is not ...:
            return partial(_tuple, [self.of(parameter) for parameter in parameters])
        if kind in COLLECTIONS:
            return self._collection(COLLECTIONS[kind], self.of(parameters[0] if parameters else Any))
        if kind in (dict, abc.Mapping):
            return self._mapping(*(parameters or (Any, Any)))
        if isinstance(kind, enum.EnumType):
            return partial(_one_of, tuple(kind))
        if hasattr(kind, "model_validate_json"):
            return partial(_pydantic, kind)
        if dataclasses.is_dataclass(kind) or typing.is_typeddict(kind):
            return self._records.get(kind) or self._record(kind)
        if isinstance(kind, typing.NewType):
            return self.of(kind.__supertype__)
        if hasattr(kind, "__value__"):  # an alias of the `type` statement
            return self._records.get(kind) or self._alias(kind)
        raise TypeError(f"JSON cannot hold the type {getattr(kind, '__name__', kind)}")

    @staticmethod
    def _collection(collect: Callable[[Any], object], item: Decoder) -> Decoder:
        return lambda value: collect(_at(index, item, each) for index, each in enumerate(_exactly(list, value)))

    def _mapping(self, key_hint: Any, value_hint: Any) -> Decoder:
        key, item = partial(_converted, int, int) if key_hint is int else self.of(key_hint), self.of(value_hint)
        return lambda value: {key(name): _at(name, item, each) for name, each in _exactly(dict, value).items()}

    def _alias(self, kind: Any) -> Decoder:
        self._records[kind] = lambda value: decoder(value)
        decoder = self.of(kind.__value__)
        return decoder

    def _record(self, kind: Any) -> Decoder:
        hints = typing.get_type_hints(kind)
        if typing.is_typeddict(kind):
            if kind.__extra_items__ not in (typing.NoExtraItems, typing.Never):
                raise TypeError(f"the extra_items of {kind.__name__} would be dropped; use a dict instead")
            fields = Fields(_required_keys(kind))
        else:
            own = [field for field in dataclasses.fields(kind) if field.init]
            hints = {field.name: hints[field.name] for field in own}
            fields = Fields({f.name for f in own if f.default is f.default_factory is dataclasses.MISSING})
        self._records[kind] = lambda value: _converted(kind, lambda given: kind(**given), fields(value))
        fields.decoders.update((name, self.of(hint)) for name, hint in hints.items())
        return self._records[kind]
