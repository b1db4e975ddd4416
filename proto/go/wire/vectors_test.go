package wire

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tinylib/msgp/msgp"
)

type vector struct {
	Kind, Op, Bytes, Encoded, Status string
	ID                               uint64
	Fields                           map[string]any
}

func unhex(text string) []byte {
	raw, _ := hex.DecodeString(text)
	return raw
}

// TestVectors decodes and encodes what the C implementation wrote.
func TestVectors(t *testing.T) {
	content, err := os.ReadFile("../../spec/vectors.jsonl")
	if errors.Is(err, fs.ErrNotExist) {
		t.Skip("the vectors are only in a checkout")
	}
	ops := map[string]Op{}
	for op := range Op(128) {
		ops[op.String()] = op
	}
	for i, line := range bytes.Split(bytes.TrimSpace(content), []byte("\n")) {
		var v vector
		in := json.NewDecoder(bytes.NewReader(line))
		in.UseNumber()
		if err := in.Decode(&v); err != nil {
			t.Fatal(err)
		}
		if v.Kind != "command" {
			t.Run(fmt.Sprint(i+1, "_", v.Op), func(t *testing.T) { checkVector(t, ops[v.Op], v) })
		}
	}
}

func checkVector(t *testing.T, op Op, v vector) {
	request, record := Records(op)
	message := unhex(v.Bytes)
	d := decoder{in: message}
	if v.Kind == "request" {
		record = request
		d.arrayHeader()
		d.uint()
		d.uint()
	} else {
		reply, err := ReadReply(bytes.NewReader(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...)))
		if err != nil || reply.ID != v.ID || reply.Status.String() != v.Status {
			t.Fatalf("envelope %+v, error %v", reply, err)
		}
		if d.in = reply.Fields; reply.Status != StatusOK {
			record = &ErrorDetail{}
		}
	}
	if err := Decode(d.in, record); err != nil {
		t.Fatal(err)
	}
	compare(t, "", reflect.ValueOf(record), v.Fields)

	expected := message
	if v.Encoded != "" {
		expected = unhex(v.Encoded)
	}
	fields, err := Encode(record)
	if err != nil {
		t.Fatal(err)
	}
	if v.Kind == "request" {
		fields = AppendRequest(nil, v.ID, op, fields)[4:]
	} else {
		expected = expected[len(message)-len(d.in):]
	}
	if got, want := generic(&decoder{in: fields}), generic(&decoder{in: expected}); !reflect.DeepEqual(got, want) {
		t.Errorf("encoded as %v, want %v", got, want)
	}
}

// generic decodes any value. It drops empty strings from maps, because Go treats them as absent.
func generic(d *decoder) any {
	switch msgp.NextType(d.in) {
	case msgp.MapType:
		values := map[any]any{}
		for n := d.mapHeader(); n > 0; n-- {
			if key, value := generic(d), generic(d); value != "" {
				values[key] = value
			}
		}
		return values
	case msgp.ArrayType:
		list := make([]any, d.arrayHeader())
		for i := range list {
			list[i] = generic(d)
		}
		return list
	}
	return read(d, msgp.ReadIntfBytes)
}

func compare(t *testing.T, path string, got reflect.Value, want any) {
	if got = reflect.Indirect(got); !got.IsValid() {
		t.Errorf("%s is missing", path)
		return
	}
	var shown any
	switch value := got.Interface().(type) {
	case time.Time:
		shown = value.UnixMilli()
	case time.Duration:
		shown = value.Milliseconds()
	case string, []byte:
		shown = fmt.Sprintf("%x", value)
	case ID, bool, int64:
		shown = value
	default:
		if got.CanUint() {
			shown = got.Uint()
		} else if packed, ok := want.(string); ok {
			var e encoder
			if values, ok := value.(map[string]any); ok {
				e.values(values)
			} else {
				e.texts(value.([]string))
			}
			shown, want = generic(&decoder{in: e.out}), generic(&decoder{in: unhex(packed)})
		} else if list, ok := want.([]any); ok && got.Len() == len(list) {
			for i := range list {
				compare(t, fmt.Sprintf("%s[%d]", path, i), got.Index(i), list[i])
			}
			return
		} else if fields, ok := want.(map[string]any); ok {
			for name, field := range fields {
				plain := strings.ReplaceAll(name, "_", "")
				compare(t, path+"."+name, got.FieldByNameFunc(func(s string) bool { return strings.EqualFold(s, plain) }), field)
			}
			return
		}
	}
	if fmt.Sprint(shown) != fmt.Sprint(want) {
		t.Errorf("%s is %v, want %v", path, shown, want)
	}
}

func TestATruncatedRecordIsAnError(t *testing.T) {
	fields, _ := Encode(&ReceiveReply{Messages: []Message{{
		Body: []byte("body"), ID: ID{1}, Keys: []string{"k"}, Attributes: map[string]any{"a": 1.5}, SentAt: time.Now(),
	}}})
	for n := range fields {
		if Decode(fields[:n], &ReceiveReply{}) == nil {
			t.Errorf("%d of %d bytes were accepted", n, len(fields))
		}
	}
}
