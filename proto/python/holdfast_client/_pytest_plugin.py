"""The fixture `holdfast`. pytest finds this module through the package's entry point."""

from collections.abc import Iterator

import pytest

from .testing import VARIABLES, Server


class FixtureServer(Server):
    _overrules = True  # a `Server` that a wider fixture has started


@pytest.fixture
def holdfast(monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    """An empty Holdfast node. Every client without an explicit address uses it, whenever it was created."""
    for name in VARIABLES:
        monkeypatch.setenv(name, "")  # so that monkeypatch restores today's value, even if the test sets another
    with FixtureServer() as server:
        yield server
