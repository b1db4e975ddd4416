package holdfast

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"holdfast.example/proto/go/wire"
)

// An Error is a rejection by the cluster, or a failure to reach it. Test for a status with errors.Is
// and a sentinel such as [ErrQueueFull], and use errors.As for the details.
//
// [ErrUnknownOutcome] is the only error after which the request may have taken effect.
type Error struct {
	Status wire.Status
	wire.ErrorDetail
	cause error
}

func (e *Error) Error() string { return fmt.Sprintf("holdfast: %v: %s", e.Status, e.Message) }

// Is reports whether target is an Error with the same status.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Status == e.Status
}

// Unwrap returns the network or context error behind this one, if there is one.
func (e *Error) Unwrap() error { return e.cause }

// errClientTimeout tells the end of [Options.Timeout] from a deadline of the caller.
var errClientTimeout = fmt.Errorf("%w", context.DeadlineExceeded)

func detail(message string) wire.ErrorDetail { return wire.ErrorDetail{Message: message} }

// errorf formats an Error. As in fmt.Errorf, %w marks the cause.
func errorf(status wire.Status, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Status: status, ErrorDetail: detail(err.Error()), cause: errors.Unwrap(err)}
}

// entryError returns the error of one entry of a batch, or nil.
func entryError(status wire.Status, detail wire.ErrorDetail) error {
	if status == wire.StatusOK {
		return nil
	}
	return (&Error{Status: status, ErrorDetail: detail}).inCallersTerms()
}

// The options whose fields a node may reject, with their units.
var optionsByField = map[string]struct{ name, unit string }{
	"delay": {"Delay", " ms"}, "ttl": {"TTL", " ms"}, "wait": {"Wait", " ms"}, "lease": {"Lease", " ms"},
	"every": {"Every", " ms"}, "deliver_at": {name: "DeliverAt"}, "keys": {name: "Key"}, "dedup_id": {name: "DedupID"},
	"priority": {name: "Priority"}, "group": {name: "Group"}, "tag": {name: "Tag"},
}

// inCallersTerms replaces the protocol's name of an invalid field by that of the option, and adds its unit.
func (e *Error) inCallersTerms() *Error {
	option, known := optionsByField[e.Element[strings.LastIndex(e.Element, ".")+1:]]
	if rest, found := strings.CutPrefix(e.Message, e.Element+" "); known && found && e.Status == wire.StatusInvalidArgument {
		e.Message = option.name + " " + regexp.MustCompile(`(must be \d+ to \d+):`).ReplaceAllString(rest, "${1}"+option.unit+":")
	}
	return e
}

// unknownOutcome does not wrap a rejection, whose sentinel would promise that nothing happened.
func unknownOutcome(reason error) *Error {
	err := errorf(wire.StatusUnknownOutcome, "the request may or may not have taken effect: %w", reason)
	if asError(reason) != nil {
		err.cause = nil
	}
	return err
}

func asError(err error) *Error {
	found, _ := errors.AsType[*Error](err)
	return found
}

func hasStatus(err error, statuses ...wire.Status) bool {
	found := asError(err)
	return found != nil && slices.Contains(statuses, found.Status)
}

// jobWasCancelled reports whether a settle was rejected because a cancel has removed its message.
func jobWasCancelled(err error) bool {
	found := asError(err)
	return found != nil && found.Gone == wire.GoneCancelled
}

func isRetriable(err error) bool {
	found := asError(err)
	return found != nil && found.Status.Class() == wire.ClassRetriable
}

// leaderIsGone reports whether the node that returned err has stopped leading.
func leaderIsGone(err error) bool {
	return hasStatus(err, wire.StatusNotLeader, wire.StatusNoLeader, wire.StatusUnavailable)
}

// decodeReply fills in record, or returns the reply's error.
func decodeReply(reply *wire.Reply, record wire.Record) error {
	var rejection *Error
	if reply.Status != wire.StatusOK {
		rejection = &Error{Status: reply.Status}
		record = &rejection.ErrorDetail
	}
	if err := wire.Decode(reply.Fields, record); err != nil {
		return errorf(wire.StatusProtocolError, "cannot decode the response: %w", err)
	}
	if rejection != nil {
		return rejection.inCallersTerms()
	}
	return nil
}

func encodeRequest(request wire.Request) ([]byte, error) {
	const envelopeBytes = 16
	fields, err := wire.Encode(request)
	if err != nil {
		return nil, errorf(wire.StatusInvalidArgument, "%w", err)
	}
	if len(fields) > wire.LimitFrameBytes-envelopeBytes {
		return nil, errorf(wire.StatusTooLarge, "the request has %d bytes; the limit is %d", len(fields), wire.LimitFrameBytes)
	}
	return fields, nil
}

// isLost reports whether an attempt ended without the node's verdict.
func isLost(err error) bool {
	return errors.As(err, new(lostError)) || hasStatus(err, wire.StatusUnknownOutcome)
}
