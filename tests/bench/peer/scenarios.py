"""The loads. Every system that can run one gets the same."""

from dataclasses import dataclass, replace

KIB = 1024
SIZES = [100, KIB, 4 * KIB, 16 * KIB, 64 * KIB, 256 * KIB]


@dataclass(frozen=True)
class Scenario:
    name: str
    title: str
    producers: int
    consumers: int
    inflight: int
    batch: int = 1  # 0 is the default of `holdfast bench`
    rate: int = 0  # messages a second; 0 is full speed
    gather: bool = False  # Holdfast's library may put sends into one request
    receive: int = 0  # Holdfast receives this many in one request, as the others always do; 0 is `batch`
    streams: bool = False  # Holdfast's consumers are workers of the C library, with `inflight` slots each
    size: int = 100
    window: int = 0  # messages from the start of the send to the ack; 0 bounds only confirmed messages
    queues: int = 1
    groups: int = 0
    connections: int = 0  # Holdfast makes round trips on this many, instead of using producers and consumers
    tls: bool = False
    neighbour: bool = False
    purge: int = 0  # messages in another queue, which is purged during the run
    backlog: bool = False  # the run leaves gigabytes of messages, so it gets a new cluster
    slots: int = 0  # a Python worker with this many slots drains a queue, instead of the usual load
    stretch: int = 1  # a run takes this many times --seconds


def size_text(size: int) -> str:
    return f"{size // KIB} KiB" if size >= KIB else f"{size} B"


def sized(scenario: Scenario, size: int) -> Scenario:
    """Holdfast and RabbitMQ put writes off for up to 512 MiB of log. Runs with large bodies must move more than that."""
    return replace(
        scenario,
        name=f"{scenario.name}-{size // KIB}k" if size >= KIB else f"{scenario.name}-{size}",
        title=f"{size_text(size)}, {scenario.title}",
        size=size,
        stretch=3 if size >= 16 * KIB else 1,
    )


def in_queues(count: int) -> Scenario:
    title = f"{count:,} {'queues' if count > 1 else 'queue'} in use, 256 messages in flight over 4 connections"
    return Scenario(f"queues-{count}", title, 2, 2, 128, window=256, queues=count, connections=4)


def with_slots(count: int) -> Scenario:
    title = f"A Python worker with {count} {'slots' if count > 1 else 'slot'} and jobs of 2 ms"
    return Scenario(f"slots-{count}", f"{title}; the latency is a slot's wait", 0, 1, count, slots=count)


def with_tls(scenario: Scenario) -> Scenario:
    return replace(scenario, name=f"tls-{scenario.name}", title=f"TLS on both ports: {scenario.title}", tls=True)


LIVES = Scenario("lives", "Messages at full speed; senders pause at 1,024 confirmed and not acked", 2, 2, 128)
BATCHES = Scenario("batches", "`holdfast bench`: messages in batches of 32", 2, 2, 16, batch=32)
SINGLE = Scenario("size", "one message per request, 1,024 in flight", 2, 2, 128, window=1024)
PREFETCHED = replace(SINGLE, name="prefetch", title="single sends and acks, receives of 64", receive=64)
STREAMED = replace(SINGLE, name="streamed", title="single sends, two workers with 128 slots each", streams=True)
BATCHED = Scenario("batches", "`holdfast bench --size`: batches of 32, or of 1 MiB", 2, 2, 16, batch=0)
GROWING = Scenario("growing", "sends into a backlog, 4 connections with 256 outstanding each", 4, 0, 256, backlog=True)
TLS_PAIRS = [BATCHES, LIVES, sized(BATCHED, 4 * KIB)]

SETS = {
    "table": [
        Scenario("one", "One send at a time", 1, 0, 1),
        Scenario("sends", "Sends, 4 connections with 256 outstanding each", 4, 0, 256),
        Scenario("gathered", "The same sends, gathered by Holdfast's library", 4, 0, 256, gather=True),
        LIVES,
        replace(LIVES, name="library", title="The same with workers and gathered sends", gather=True, streams=True),
        Scenario("calm", "Messages at 2,000 a second, evenly spaced", 2, 2, 128, rate=2000),
    ],
    "sizes": [sized(SINGLE, size) for size in SIZES],
    "prefetched": [sized(PREFETCHED, size) for size in (100, 4 * KIB)],
    "streamed": [sized(STREAMED, size) for size in (100, 4 * KIB)],
    "batched": [BATCHES] + [sized(BATCHED, size) for size in SIZES[1:]],
    "tls": TLS_PAIRS + [with_tls(scenario) for scenario in TLS_PAIRS],
    "others": [
        Scenario("connections", "256 connections with one request each", 128, 128, 1, connections=256),
        replace(LIVES, name="groups", title="Messages in 1,000 groups, 1,024 in flight", groups=1000, window=1024),
        Scenario(
            "neighbour",
            "The rate of `holdfast bench --inflight 64 --batch 256`, and the time from send to ack in another queue",
            2,
            2,
            64,
            batch=256,
            neighbour=True,
        ),
    ],
    "queues": [in_queues(count) for count in (1, 100, 1000, 20000)],
    "workers": [with_slots(count) for count in (1, 8, 64)],
    "growing": [replace(sized(GROWING, size), stretch=3) for size in (KIB, 4 * KIB, 16 * KIB)],
    "steady": [
        replace(
            LIVES,
            name="maintenance",
            title="Messages at 2,000 a second while a million others are purged; Holdfast also takes a backup",
            rate=2000,
            purge=1_000_000,
            stretch=75,
        )
    ],
}
SCENARIOS = list(dict.fromkeys(scenario for members in SETS.values() for scenario in members))


def named(names: list[str]) -> list[Scenario]:
    """The scenarios with these names or in these sets. Raises ValueError for any other name."""
    if unknown := set(names) - set(SETS) - {scenario.name for scenario in SCENARIOS}:
        raise ValueError(f"no such scenario: {', '.join(sorted(unknown))}")
    return [s for s in SCENARIOS if s.name in names or any(s in SETS.get(name, []) for name in names)]
