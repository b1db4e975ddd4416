"""Checks a request against the cluster's level, because a node skips the fields that it does not know.

A rule of the generated tables is (key, name, level, highest level within it, table for what it contains). Table 0 has
the operations. A queue attribute has the key 0, because its name is its key.
"""

from typing import Any

from .._levels import LEVEL_TABLES
from .._spec import Field
from .._values import unpack
from ..errors import Unsupported
from ..records import Error

HIGHEST_OF_OP = {op: highest for op, _, _, highest, _ in LEVEL_TABLES[0]}


def check_level(op: int, pieces: list[bytes], level: int) -> None:
    """Raise Unsupported if the request that is encoded in `pieces` needs more than `level`."""
    if HIGHEST_OF_OP.get(op, 1) > level:
        _check({op: unpack(b"".join(pieces))[2]}, 0, level)


def _check(values: dict[int | str, Any], table: int, level: int) -> None:
    for key, name, needed, highest, inner in LEVEL_TABLES[table]:
        if highest <= level or (key or name) not in values:
            continue
        value = values[key or name]
        if key and (value is None or value is False):  # Such a field means the same as none.
            continue
        if needed > level:
            message = (
                f"{name} needs cluster level {needed}, but the cluster is at level {level}: "
                "upgrade all nodes, then run 'holdfast cluster upgrade'"
            )
            raise Unsupported(message, Error.decode({Field.ELEMENT: name, Field.MESSAGE: message}))
        for item in value if isinstance(value, list) else [value]:
            _check(item, inner, level)
