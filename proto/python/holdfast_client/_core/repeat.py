"""What the rejection of a retry says about an earlier attempt whose reply was lost.

The retry may be rejected just because that attempt succeeded. So a rejection stands only if it proves that the first
attempt failed too.
"""

from .. import errors
from .._error import HoldfastError
from .._spec import READS, Field, Op
from ..records import GoneReason, ModifyKind
from .call import Outcome, Reply, Request

NUMBERED = frozenset({Op.SEND, Op.PUBLISH, Op.TX, Op.TOPIC_PREPARE})
HARMLESS = READS | {Op.PING, Op.NODE_STATUS, Op.CONNECTION_LIST, Op.QUEUE_HISTORY, Op.QUEUE_SEARCH}
REMOVALS = frozenset({Op.TOPIC_DELETE, Op.TOPIC_UNSUBSCRIBE, Op.RECUR_REMOVE, Op.USER_REMOVE, Op.TOKEN_REVOKE})
# The node rejects with these without consulting the state.
BEFORE_THE_LOG = (errors.RateLimited, errors.DiskLow, errors.MemoryLow, errors.AuthFailed, errors.AccessDenied)


def unknown(cause: HoldfastError) -> HoldfastError:
    error = errors.UnknownOutcome(f"the request may or may not have taken effect: {cause.message}")
    error.__cause__ = cause
    return error


def judge(request: Request, error: HoldfastError) -> Outcome:
    if _is_removed(request, error):
        return Reply({}, repeated=True)
    if isinstance(error, errors.Unsupported):
        return error
    if isinstance(error, (*BEFORE_THE_LOG, errors.SequenceTooOld)) or error.category == "fatal":
        return unknown(error)
    # A producer session remembers a success, and no lease outlives its queue.
    return error if request.op in NUMBERED or request.op in (Op.RECEIVE, Op.HEARTBEAT) else unknown(error)


def _is_removed(request: Request, error: HoldfastError) -> bool:
    if request.op == Op.QUEUE_DELETE:
        return isinstance(error, errors.QueueNotFound)
    if request.op == Op.MODIFY and request.fields[Field.KIND] == ModifyKind.CANCEL:
        cancelled = Field.KEY in request.fields or error.details.gone == GoneReason.CANCELLED
        return isinstance(error, errors.MessageNotFound) and cancelled
    return request.op in REMOVALS and isinstance(error, errors.NotFound)
