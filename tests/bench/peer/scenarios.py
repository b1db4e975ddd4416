"""The loads that every system gets."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Scenario:
    name: str
    title: str
    producers: int
    consumers: int
    inflight: int
    batch: int = 1
    rate: int = 0  # messages a second; 0 is full speed
    gather: bool = False  # Holdfast's library may put sends into one request


SCENARIOS = [
    Scenario("one", "One send at a time", 1, 0, 1),
    Scenario("sends", "Sends, 4 connections with 256 outstanding each", 4, 0, 256),
    Scenario("gathered", "The same sends, gathered by Holdfast's library", 4, 0, 256, gather=True),
    Scenario("lives", "Lives at full speed; senders pause at 1,024 confirmed and not acked", 2, 2, 128),
    Scenario("batches", "Lives in batches of 32", 2, 2, 16, batch=32),
    Scenario("calm", "Lives at 2,000 a second, evenly spaced", 2, 2, 128, rate=2000),
]
