"""How many separate publishes to one topic may share a request: see "Rules for clients" in docs/protocol.md."""

COPIES = 1024  # in one request, because all other changes wait while the nodes store them
PRESUMED_COPIES = 64  # of one message, until a response tells
TOPICS = 1024  # that are remembered


class FanOut:
    def __init__(self) -> None:
        self._copies: dict[str, int] = {}

    def most(self, topic: str) -> int:
        return max(COPIES // self._copies.get(topic, PRESUMED_COPIES), 1)

    def learn(self, topic: str, copies: int) -> None:
        """Note the most copies that a message of the last response had."""
        if len(self._copies) > TOPICS:
            self._copies.clear()
        self._copies[topic] = max(copies, 1)
