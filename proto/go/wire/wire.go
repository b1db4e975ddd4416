// Package wire has the records of the Holdfast protocol and their encoding. Programs need it only for
// the operations of holdfast.Ops.
//
// A field with its zero value is left out of a request, so the node's default applies. Where zero
// differs from absent, the field is a pointer, as from new(value). Strings can hold bytes that are not UTF-8.
package wire

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// A Record is a request, a reply or a part of one.
type Record interface {
	encode(*encoder)
	decode(*decoder)
}

// A Request is the record that starts an operation.
type Request interface {
	Record
	Op() Op
	// Repeatable reports whether the request may be sent again after its reply was lost.
	Repeatable() bool
	// ReadOnly reports whether the request changes nothing.
	ReadOnly() bool
}

// Empty is a record without fields.
type Empty struct{}

func (*Empty) encode(e *encoder) { e.endRecord(e.beginRecord()) }
func (*Empty) decode(d *decoder) { d.skip() }

// A Class groups the statuses by what a client should do about them.
type Class int

const (
	ClassDone      Class = iota // success
	ClassRetriable              // nothing happened; the same request may succeed later
	ClassRedirect               // nothing happened; ask the leader
	ClassClient                 // nothing happened; the request has to change
	ClassUnknown                // the request may have taken effect
	ClassFatal                  // the connection or the node cannot go on
)

// An ID identifies a message. IDs sort by the time of the send.
type ID [16]byte

// String returns the 32 hex digits that the CLI and the HTTP API use.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID is the inverse of [ID.String]. It also takes the hyphens with which SQS shows an id.
func ParseID(text string) (ID, error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(raw) != len(ID{}) {
		return ID{}, fmt.Errorf("%q is not a message id of 32 hex digits", text)
	}
	return ID(raw), nil
}

// Ptr returns a pointer to a copy of value, for optional fields.
//
//go:fix inline
func Ptr[T any](value T) *T { return new(value) }

// Encode returns the field map of a record.
func Encode(record Record) ([]byte, error) {
	e := encoder{out: make([]byte, 0, 256)}
	record.encode(&e)
	return e.out, e.err
}

// Decode reads a field map into an empty record, whose byte slices then point into fields.
func Decode(fields []byte, record Record) error {
	d := decoder{in: fields}
	record.decode(&d)
	return d.err
}

// AppendRequest appends the frame of a request whose fields are already encoded.
func AppendRequest(out []byte, id uint64, op Op, fields []byte) []byte {
	start := len(out)
	out = msgp.AppendArrayHeader(append(out, 0, 0, 0, 0), 3)
	out = msgp.AppendUint64(msgp.AppendUint64(out, id), uint64(op))
	out = append(out, fields...)
	binary.BigEndian.PutUint32(out[start:], uint32(len(out)-start-4))
	return out
}

// A Reply is the envelope of a node's response.
type Reply struct {
	ID          uint64
	Status      Status
	Term        uint64
	Applied     uint64
	ClusterTime time.Time
	// Fields holds the operation's reply if Status is StatusOK, and an ErrorDetail otherwise.
	Fields []byte
}

// A FormatError reports bytes that do not belong to the protocol.
type FormatError string

func (e FormatError) Error() string { return string(e) }

// ReadReply reads one frame.
func ReadReply(from io.Reader) (*Reply, error) {
	var header [4]byte
	if _, err := io.ReadFull(from, header[:]); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(header[:])
	if length == 0 || length > LimitFrameBytes {
		return nil, FormatError("the response is not a Holdfast frame; is this the client port of a node?")
	}
	d := decoder{in: make([]byte, length)}
	if _, err := io.ReadFull(from, d.in); err != nil {
		return nil, err
	}
	parts := d.arrayHeader()
	reply := &Reply{ID: d.uint(), Status: Status(d.uint())}
	stampParts := d.arrayHeader()
	reply.Term, reply.Applied, reply.ClusterTime = d.uint(), d.uint(), d.time()
	if d.err != nil || parts != 4 || stampParts != 3 {
		return nil, FormatError("the response is not a Holdfast reply")
	}
	reply.Fields = d.in
	return reply, nil
}
