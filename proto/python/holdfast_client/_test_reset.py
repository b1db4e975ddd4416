"""Empties a test node. docs/clients/README.md has the rules, which the helpers of all languages share."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

from ._sync import Client
from .errors import BundleEnded, InvalidArgument, MessageNotFound
from .records import BundleInfo, BundleState, CountReply, MessageState, PauseMode, QueueInfo, TopicInfo

PAGE = 100
ALL_BUT_LEASED = 2 + 8 + 16 + 32  # see QUEUE_PURGE in docs/protocol.md


def _list_all[Item: (QueueInfo, TopicInfo, BundleInfo)](
    page_after: Callable[[str | None], list[Item]],
) -> Iterator[Item]:
    page = page_after(None)
    yield from page
    while len(page) == PAGE:
        last = page[-1]
        page = page_after(last.bundle if isinstance(last, BundleInfo) else last.name)
        yield from page


class Resetter:
    """Each write waits for the disk, so it leaves out the queues and topics that were not used."""

    def __init__(self, client: Client) -> None:
        self._client, self._ops = client, client.ops
        self._purged: dict[str, object] = {}  # for each queue, its `_sends` at its last purge

    def reset(self) -> None:
        for topic in _list_all(lambda after: self._ops.topic_list(after=after, limit=PAGE).topics):
            if topic.published or topic.scheduled or topic.undecided or topic.parked or topic.unrouted:
                self._recreate_topic(topic.name)
        # Bundles end first, because the removal of their parts would send their final jobs.
        for queue in self._queues():
            if queue.active_bundles:
                self._cancel_bundles(queue.name)
        for queue in self._queues():
            if queue.paused:
                self._ops.pause(queue=queue.name, mode=PauseMode.NONE)
            has_messages = queue.ready or queue.leased or queue.scheduled or queue.parked or queue.acked
            if has_messages:
                self._end_messages(queue.name)
            if has_messages or queue.sent and self._purged.get(queue.name) != self._sends(queue):
                self._ops.queue_purge(queue=queue.name)  # This also forgets the dedup ids.
                self._purged[queue.name] = self._sends(queue)
        for queue in self._queues():
            if queue.finished or queue.history_bytes or self._client.queue(queue.name).bundles(limit=1):
                self._purge_history(queue.name)

    @staticmethod
    def _sends(queue: QueueInfo) -> object:
        return queue.created_at, queue.sent

    def _queues(self) -> Iterator[QueueInfo]:
        return _list_all(lambda after: self._ops.queue_list(after=after, limit=PAGE).queue_infos)

    def _cancel_bundles(self, name: str) -> None:
        queue = self._client.queue(name)
        for bundle in _list_all(lambda after: queue.bundles(after=after, limit=PAGE)):
            if bundle.state < BundleState.FINISHED:
                with suppress(BundleEnded):
                    queue.bundle(bundle.bundle).cancel()

    def _end_messages(self, name: str) -> None:
        """After a purge of the whole queue, its messages would enter the history only later."""
        count = PAGE
        while count == PAGE:
            leased = self._ops.peek(queue=name, state=MessageState.LEASED, limit=PAGE).messages
            count = len(leased)
            for message in leased:
                with suppress(InvalidArgument, MessageNotFound):  # Its lease has just ended.
                    self._ops.reclaim(queue=name, id=message.id)
        self._purge_in_steps(partial(self._ops.queue_purge, queue=name, states=ALL_BUT_LEASED))

    def _purge_history(self, name: str) -> None:
        self._purge_in_steps(partial(self._ops.queue_purge, queue=name, history=True))

    @staticmethod
    def _purge_in_steps(purge: Callable[..., CountReply]) -> None:
        step = purge()
        while step.more:
            step = purge(cursor=step.cursor or None)

    def _recreate_topic(self, name: str) -> None:
        """No operation purges a topic's timers, prepared messages and dedup ids."""
        [topic] = self._ops.topic_show(topic=name, limit=0).topics
        self._ops.topic_delete(topic=name, force=True)
        self._ops.topic_create(topic=name)
        settings = "check_after", "check_interval", "check_max", "max_held"
        values = {setting: getattr(topic, setting) for setting in settings}
        self._ops.topic_set(topic=name, access=topic.access or None, dedup_window=topic.dedup_window or None, **values)
        if topic.labels:
            self._ops.topic_label(topic=name, labels=topic.labels)
        for old in topic.subscriptions:
            self._ops.topic_subscribe(
                topic=name,
                queue=old.queue,
                filter=old.filter or None,
                where=old.where or None,
                fallback=old.fallback or None,
                force=True,
                labels=old.labels or None,
            )
