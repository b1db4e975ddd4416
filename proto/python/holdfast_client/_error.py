"""The base of all errors. `errors` has a subclass for each status."""

import copy
from collections.abc import Sequence
from datetime import timedelta
from typing import ClassVar

from ._values import Fields
from ._wording import restate
from .records import Error, SendResult


class HoldfastError(Exception):
    """A call failed. It may have taken effect only after `UnknownOutcome` or `TimeOutOfRange`, or as `results` says."""

    code: int = -1
    """The number of the status."""
    category: ClassVar[str] = "fatal"
    """The class of the status in the protocol, such as "retriable" or "client"."""
    results: "Sequence[SendResult | HoldfastError]" = ()
    """If a message of a batch has failed: the result or the error of each message, in order."""
    _by_code: ClassVar[dict[int, type["HoldfastError"]]] = {}

    def __init_subclass__(cls, code: int | None = None, category: str = "fatal") -> None:
        if code is not None:
            cls.code, cls.category = code, category
            cls._by_code[code] = cls

    def __init__(self, message: str = "", details: Error | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.details = details or Error.decode({})
        """All fields of the rejection, such as `low`, `high`, `gone` and `item`."""

    @property
    def status(self) -> str:
        """The name of the status, such as "QueueFull"."""
        return type(self).__name__ if self.code in self._by_code else f"Status{self.code}"

    @property
    def element(self) -> str:
        """The field or attribute at fault, if the cluster named one."""
        return self.details.element

    @property
    def retry_after(self) -> timedelta:
        """How long the cluster advises to wait; zero if it gave no advice."""
        return self.details.retry_after


class HandlersAbandoned(HoldfastError):
    """A worker ended, because as many handlers as its `concurrency` were still running after `give_up_after`."""

    @property
    def status(self) -> str:
        return type(self).__name__


class TimeOutOfRange(HoldfastError, OverflowError):
    """A reply has a time or a duration that Python cannot represent. The call itself has succeeded."""

    @property
    def status(self) -> str:
        return type(self).__name__


def batch_error(results: Sequence[SendResult | HoldfastError]) -> HoldfastError:
    """The first of the errors, with all results. It is a copy, because concurrent sends can share an error."""
    failures = [result for result in results if isinstance(result, HoldfastError)]
    error = copy.copy(failures[0])
    error.__cause__, error.results = failures[0].__cause__, results
    if stored := len(results) - len(failures):
        error.message += f" (the batch has stored {stored} of its {len(results)} messages)"
        error.args = (error.message,)
    return error


def rejection(code: int, fields: Fields) -> HoldfastError:
    """The error for a reply, or an entry of a reply, with a status other than 0."""
    kind, details = HoldfastError._by_code.get(code), Error.decode(fields)
    message = restate(details.message) if details.element else details.message
    error = (kind or HoldfastError)(message or (kind and kind.__doc__) or f"unknown status {code}", details)
    error.code = code
    return error
