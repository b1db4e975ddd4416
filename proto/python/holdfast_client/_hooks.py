"""The extension points for tracing and metrics."""

from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Protocol

from ._values import AttributeValue

if TYPE_CHECKING:
    from ._message import BaseMessage


class Hooks(Protocol):
    """Context managers that the client enters in the thread or task that sends or handles a message.

    With `processes`, `handling` runs in the child. If the hooks have a method `flush()`, a child calls it at its end.
    """

    def sending(self, destination: str, attributes: list[dict[str, AttributeValue]]) -> AbstractContextManager[object]:
        """Wrap a send. On entry it may add to `attributes`, which has one dictionary for each message."""

    def handling(self, message: "BaseMessage") -> AbstractContextManager[object]:
        """Wrap a call of a worker's handler."""
