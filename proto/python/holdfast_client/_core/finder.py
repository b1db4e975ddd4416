"""Finds the leader, and notices when it goes silent.

A search asks all known nodes side by side, and believes only a node that says that it leads itself. A silent leader
is kept during the search, until another node leads in a higher term. If the leader is out of reach, a second
connection asks a node to relay, and then answers as the leader.
"""

import math
from collections.abc import Callable
from functools import partial

from .._error import HoldfastError
from .._settings import Settings
from .._spec import Field, Op
from ..errors import AuthFailed, Closed, InvalidArgument, NoLeader, ProtocolError, Timeout, VersionUnsupported
from .call import Outcome, Reply, Request, ignore
from .host import Host
from .link import Link
from .login import Login

PING_AFTER = 0.15  # seconds of silence while a prompt reply is due
IDLE_PING_AFTER = 1.0  # while only long polls and subscriptions are open
SEARCH_AFTER_PING = 0.1
DEAD_AFTER = 5.0  # at least; silence after which a connection is closed
IDLE_DEAD_MIN, IDLE_DEAD_MAX = 0.5, 2.0  # the same for a connection that was idle, if a caller is waiting
RETRY, SLOW_RETRY, LONG_SEARCH = 0.05, 0.25, 3.0  # the pause before a node is tried again grows in a long search
REFUSED_RETRY = 2.0
MEMBERS_EVERY = 30.0
RELAY_AFTER = 0.2  # since a node has named the leader
REDIAL_AFTER = 1.0  # the same for a given address that names none: a balancer may pick another node
DIRECT_EVERY = 5.0  # how often the address of a relayed leader is tried
REFUSALS = (AuthFailed, InvalidArgument, ProtocolError, VersionUnsupported)  # waiting does not cure these


class Finder:
    def __init__(
        self, host: Host, settings: Settings, on_change: Callable[[], None], may_move: Callable[[], bool]
    ) -> None:
        self.leader: Link | None = None
        self._host, self._settings, self._on_change, self._may_move = host, settings, on_change, may_move
        self._login = Login(settings)
        self._addresses = dict.fromkeys(settings.addresses)
        self._links: dict[str, Link] = {}  # by route
        self._asked: set[Link] = set()
        self._problems: dict[str, HoldfastError] = {}  # why each node is not the leader
        self._retry_at: dict[str, float] = {}
        self._term = 0  # of the latest leader
        self._searching_since: float | None = None
        self._members_due = 0.0
        self._relay_at: dict[str, float] = {}
        self._direct, self._direct_due = "", 0.0  # the leader's own address
        self._clusters: set[int] = set()  # the ids that the given addresses have reported

    @property
    def searching(self) -> bool:
        return self._searching_since is not None

    def search(self) -> None:
        """Try each node whose pause is over."""
        now = self._host.now()
        if self._searching_since is None:
            self._searching_since, self._relay_at = now, {}
        for address in list(self._addresses):
            link = self._links.get(address)
            if link:
                self._seek_relay(address, now)
            if now < self._retry_at.get(address, 0):
                continue
            if link is None:
                if isinstance(self._problems.get(address), REFUSALS):
                    del self._problems[address]  # the credentials may have been renewed since
                self._dial(address)
            elif link.logged_in and link is not self.leader:
                self._ask(link)

    def try_direct(self) -> None:
        if self.leader and self.leader.relay and self._direct and self._host.now() > self._direct_due:
            self._direct_due = self._host.now() + DIRECT_EVERY
            if previous := self._links.get(self._direct):
                previous.fail(Timeout("no response"))
            self._dial(self._direct)

    def tick(self, elapsed: float, urgent: bool) -> None:
        """Account for time in which calls were open. They are `urgent` unless all of them may wait for long."""
        if self.leader and not urgent:
            self.leader.was_idle = True
        for link in list(self._links.values()):
            if link is self.leader or link in self._asked or not link.logged_in:
                link.silence += elapsed
                if self._is_dead(link, urgent):
                    link.fail(Timeout("no response"))
        leader = self.leader
        if leader is None or (leader.pinged and leader.silence > PING_AFTER + SEARCH_AFTER_PING):
            return self.search()
        self._searching_since = None
        if not leader.pinged and leader.silence > (PING_AFTER if urgent else IDLE_PING_AFTER):
            leader.pinged, leader.silence = True, PING_AFTER
            leader.send(Request(Op.PING, {}), ignore)
        if self._host.now() > self._members_due:
            self._members_due = self._host.now() + MEMBERS_EVERY
            self._ask(leader)

    def _is_dead(self, link: Link, urgent: bool) -> bool:
        timeout = self._settings.timeout
        if link.was_idle and link.pinged:
            patience = min(max(timeout / 10, IDLE_DEAD_MIN), IDLE_DEAD_MAX) if urgent else DEAD_AFTER
            if link.silence > patience and self._may_move():
                return True
        return link.silence > max(DEAD_AFTER, timeout / 2)

    def demote(self, link: Link, error: HoldfastError) -> None:
        """A node denied that it leads. Its connection stays open for the replies that are still to come."""
        if link is self.leader:
            self.leader = None
            self._note(link.route, error)
            self._learn(error.details.leader)

    def rest(self) -> None:
        """No call is open, so the next one begins a new search."""
        if self.leader:
            self.leader.was_idle = True
        self._searching_since = None

    def refusal(self) -> HoldfastError | None:
        """The reason to give up at once: a node refused the login or the handshake, and none is left to try."""
        problems = [self._problems.get(address) for address in self._addresses]
        if self.leader or any(problem is None or isinstance(problem, NoLeader) for problem in problems):
            return None
        return self.explain() if any(isinstance(problem, REFUSALS) for problem in problems) else None

    def explain(self) -> HoldfastError:
        """Why there is no leader."""
        for address, problem in self._problems.items():
            if isinstance(problem, REFUSALS):
                return type(problem)(f"{address}: {problem.message}", problem.details)
        answers = (f"{address}: {self._problems.get(address, 'no response')}" for address in self._addresses)
        return NoLeader(f"no leader was found ({'; '.join(answers)})")

    def close(self) -> None:
        for link in list(self._links.values()):
            link.fail(Closed("the client was closed"))

    def _dial(self, address: str, relay: bool = False) -> None:
        link = Link(self._host, address, self._connected, self._ended, relay)
        self._links[link.route] = link

    def _seek_relay(self, address: str, now: float) -> None:
        if address in self._settings.addresses:
            self._relay_at.setdefault(address, now + REDIAL_AFTER)
        route = f"via {address}"
        if now >= max(self._relay_at.get(address, math.inf), self._retry_at.get(route, 0)):
            del self._relay_at[address]
            if (link := self._links.get(route)) is None:
                self._dial(address, relay=True)
            elif link.logged_in and link is not self.leader:
                self._ask(link)

    def _is_foreign(self, link: Link, cluster: int) -> bool:
        """A learned address, such as 127.0.0.1:7400, may lead to another cluster from here."""
        if cluster and link.address in self._settings.addresses:
            self._clusters.add(cluster)
        return bool(cluster and self._clusters) and cluster not in self._clusters

    def _connected(self, link: Link) -> None:
        self._login.start(link, self._ask)

    def _ended(self, link: Link, error: HoldfastError) -> None:
        del self._links[link.route]
        self._note(link.route, error)
        if link is self.leader:
            self.leader = None
            self._on_change()

    def _note(self, address: str, problem: HoldfastError) -> None:
        pause = REFUSED_RETRY if isinstance(problem, REFUSALS) else SLOW_RETRY if self._search_is_long() else RETRY
        self._problems[address], self._retry_at[address] = problem, self._host.now() + pause

    def _search_is_long(self) -> bool:
        return self._searching_since is not None and self._host.now() - self._searching_since > LONG_SEARCH

    def _learn(self, address: str | None) -> None:
        if address:
            self._addresses[address] = None

    def _ask(self, link: Link) -> None:
        if link in self._asked:
            return
        self._asked.add(link)
        # A node that has just said that it does not lead holds its reply until there is a new leader.
        wait = not link.relay and isinstance(self._problems.get(link.address), NoLeader)
        link.send(Request(Op.NODE_STATUS, {Field.AFTER_TERM: self._term * wait}), partial(self._answered, link))

    def _answered(self, link: Link, outcome: Outcome) -> None:
        self._asked.discard(link)
        if not isinstance(outcome, Reply):
            return link.fail(outcome)
        status = outcome.fields
        link.level = max(link.level, status.get(Field.LEVEL, 0))
        if self._is_foreign(link, status.get(Field.CLUSTER_ID, 0)):
            return link.fail(NoLeader("it belongs to another cluster"))
        state, term = status.get(Field.NODE_STATE), status.get(Field.TERM, 0)
        # A cluster that was restored or set up anew has a lower term, so a long search accepts any.
        current = term > self._term if self.leader else term >= self._term or self._search_is_long()
        leads = state == "leader" and (current or link is self.leader)
        if leads:
            self._addresses = dict.fromkeys(self._settings.addresses)
            self._direct = status.get(Field.LEADER, "")
        elif link.relay and link is not self.leader:
            return link.fail(NoLeader("it cannot relay to a leader"))
        else:
            self._note(link.route, NoLeader(f"{state} in term {term}"))
            self._learn(status.get(Field.LEADER))
            if current and status.get(Field.LEADER_ID):
                due = self._host.now() + RELAY_AFTER
                self._relay_at[link.address] = min(due, self._relay_at.get(link.address, due))
        for member in status.get(Field.MEMBERS, ()):
            self._learn(member.get(Field.CLIENT_ADDRESS))
        if leads and link is not self.leader:
            self._adopt(link, term)
        elif self.leader and self.leader.relay and not link.relay and state == "leader" and term == self._term:
            if self._may_move():
                self.leader.fail(Closed("the leader is reachable directly"))
        elif self.searching:
            self.search()

    def _adopt(self, link: Link, term: int) -> None:
        self.leader, self._term, self._searching_since = link, term, None
        self._members_due = self._host.now() + MEMBERS_EVERY
        self._direct_due = self._host.now() + DIRECT_EVERY
        for other in list(self._links.values()):
            if other is not link:
                other.fail(Closed("another node leads"))
        self._problems.clear()
        self._retry_at.clear()
        self._on_change()
