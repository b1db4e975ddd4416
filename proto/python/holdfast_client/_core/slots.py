"""Slots that the workers of several queues share. docs/clients/worker-rules.md, "Several queues", has the rules."""

from typing import Protocol

# A job that gets no slot is released after this many seconds, so that an idle worker can take it.
SHORTEST_WAIT, LONGEST_WAIT = 0.2, 10.0


class Member(Protocol):
    """A worker."""

    @property
    def running(self) -> int:
        """How many slots it uses."""

    @property
    def places(self) -> int:
        """How many jobs it holds that do not wait behind another of their run."""

    def start_next(self) -> bool:
        """Start a job that waits for a slot. False if it has none."""


class Slots:
    def __init__(self, size: int) -> None:
        self._size = size
        self._members: list[Member] = []  # the one whose turn is next comes first

    def join(self, member: Member) -> None:
        self._members.append(member)

    @property
    def has_free(self) -> bool:
        return sum(member.running for member in self._members) < self._size

    def room(self, member: Member, capacity: int) -> int:
        """A member gets the places that the others leave, and always an equal share, so that none starves."""
        share = max(capacity // len(self._members), 1)
        return max(capacity - sum(other.places for other in self._members), share - member.places)

    def fill(self) -> None:
        """Give the free slots to the members in turn."""
        while self.has_free and (served := next((member for member in self._members if member.start_next()), None)):
            self._members.remove(served)
            self._members.append(served)


def patience(starved_for: float) -> float:
    """How long a job waits for a slot. It grows while its queue gets none, because each release costs a command."""
    return min(max(starved_for / 2, SHORTEST_WAIT), LONGEST_WAIT)
