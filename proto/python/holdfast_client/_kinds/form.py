"""What the signature of a handler says about the body and the result of its jobs."""

import inspect
import typing
from annotationlib import Format
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any

from .codec import Decoder, Decoders, Mismatch, decode, encode

NAMED = inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY


class Form:
    """The body is an object with the arguments by name. Annotations are read late, because they may look ahead."""

    def __init__(self, name: str, function: Callable[..., object]) -> None:
        self._name, self._function = name, function
        self._signature = inspect.signature(function, annotation_format=Format.FORWARDREF)
        for parameter in self._signature.parameters.values():
            if parameter.kind not in NAMED:
                raise TypeError(f"each argument of the kind {name} needs a name of its own, but it takes {parameter}")

    @cached_property
    def _hints(self) -> dict[str, Any]:
        return typing.get_type_hints(self._function)

    @cached_property
    def arguments(self) -> Decoder:
        parameters = self._signature.parameters.values()
        required = {parameter.name for parameter in parameters if parameter.default is parameter.empty}
        return Decoders().fields({each.name: self._hints.get(each.name, Any) for each in parameters}, required)

    @cached_property
    def result(self) -> Decoder:
        return Decoders().of(self._hints.get("return", Any))

    def check(self) -> None:
        """Raises `TypeError` if JSON cannot hold an argument or the result."""
        try:
            _ = self.arguments, self.result
        except TypeError as error:
            raise TypeError(f"the kind {self._name} cannot be used: {error}") from None

    def _content(self, args: Sequence[object], kwargs: Mapping[str, object]) -> object:
        return self._signature.bind(*args, **kwargs).arguments

    def body(self, args: Sequence[object], kwargs: Mapping[str, object]) -> str:
        """Raises `TypeError` for arguments that a worker would reject."""
        try:
            text = encode(self._content(args, kwargs))
            decode(self.arguments, text)
        except (Mismatch, TypeError, ValueError) as error:
            raise TypeError(f"the arguments of {self._name} are invalid: {error}") from None
        return text


class BatchForm(Form):
    """The handler takes a `list[BatchJob[T]]`, and the body of each job is a T."""

    @cached_property
    def arguments(self) -> Decoder:
        match [typing.get_args(self._hints.get(name)) for name in self._signature.parameters]:
            case [(job,)] if typing.get_args(job):
                return Decoders().of(typing.get_args(job)[0])
        raise TypeError("the handler of a batch takes one argument, which is annotated as list[BatchJob[...]]")

    def _content(self, args: Sequence[object], kwargs: Mapping[str, object]) -> object:
        if len(args) != 1 or kwargs:
            raise TypeError("a job of a batch has one argument, without a name")
        return args[0]
