"""What the rejection of a retry says about an earlier attempt whose reply was lost.

The retry may be rejected just because that attempt succeeded. So a rejection stands only if it proves that the first
attempt failed too. proto/spec has the rule of each operation.
"""

from .. import errors
from .._error import HoldfastError
from .._spec import READ_ONLY, Op, repeat_is_certain, repeat_succeeded
from .call import Outcome, Reply, Request, ends_session

NUMBERED = frozenset({Op.SEND, Op.PUBLISH, Op.TX, Op.TOPIC_PREPARE})
HARMLESS = READ_ONLY


def unknown(cause: HoldfastError) -> HoldfastError:
    error = errors.UnknownOutcome(f"the request may or may not have taken effect: {cause.message}")
    error.__cause__ = cause
    return error


def judge(request: Request, error: HoldfastError) -> Outcome:
    if repeat_succeeded(request.op, request.fields, error.code, error.details.gone):
        return Reply({}, repeated=True)
    certain = repeat_is_certain(request.op, request.fields, error.code)
    return error if certain and error.category != "fatal" and not ends_session(error) else unknown(error)
