package holdfast

// encoding/json leaves a missing field at its zero value, and does not name the field in every error.

import (
	"bytes"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"holdfast.example/proto/go/wire"
)

// To a handler in another language, null is not a list or a map.
var emptyForNil = jsonv2.JoinOptions(json.DefaultOptionsV1(),
	jsonv2.FormatNilSliceAsNull(false), jsonv2.FormatNilMapAsNull(false))

// encodeForKind encodes arguments or a result as encoding/json does, except that nil slices and maps become empty ones.
func encodeForKind(value any) ([]byte, error) {
	encoded, err := jsonv2.Marshal(value, emptyForNil)
	if err != nil {
		return nil, errorf(wire.StatusInvalidArgument, "%w", err)
	}
	return encoded, nil
}

// decodeArguments ignores unknown fields, so that a release can add or remove one.
func decodeArguments[A any](body []byte) (args A, err error) {
	if body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\uFEFF"))); len(body) == 0 {
		body = []byte("{}")
	}
	if body[0] != '{' {
		return args, errors.New("it must be a JSON object")
	}
	if err := json.Unmarshal(body, &args); err != nil {
		return args, nameField[A](body, err)
	}
	var parsed any // only if a field has its zero value
	isMissing := func(path []any) bool {
		if parsed == nil {
			_ = json.Unmarshal(body, &parsed)
		}
		return valueAt(parsed, path) == nil
	}
	if path := findMissing(reflect.ValueOf(args), make([]any, 0, 4), isMissing); path != nil {
		return args, fmt.Errorf("the field %s is missing", strings.ReplaceAll(strings.Trim(fmt.Sprint(path), "[]"), " ", "."))
	}
	return args, nil
}

func nameField[A any](body []byte, err error) error {
	var wrongType *json.UnmarshalTypeError
	if errors.As(err, &wrongType) && wrongType.Field != "" {
		given, _, _ := strings.Cut(wrongType.Value, " ") // without the value, because errors are logged and grouped
		return fmt.Errorf("the field %s must be of the type %v, not %s", wrongType.Field, wrongType.Type, given)
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(body, &fields) != nil {
		return errors.New("it is not JSON")
	}
	for name, value := range fields {
		alone, _ := json.Marshal(map[string]json.RawMessage{name: value})
		if err := json.Unmarshal(alone, new(A)); err != nil {
			return fmt.Errorf("the field %s is invalid: %w", name, err)
		}
	}
	return err
}

// findMissing returns the path of a required field that the body does not have. Its steps are names and indexes.
func findMissing(value reflect.Value, path []any, isMissing func([]any) bool) []any {
	if !value.IsValid() || decodesItself(value.Type()) {
		return nil
	}
	switch value.Kind() {
	case reflect.Pointer:
		return findMissing(value.Elem(), path, isMissing)
	case reflect.Slice:
		for i := 0; i < value.Len() && mayHaveFields(value.Type().Elem()); i++ {
			if found := findMissing(value.Index(i), append(path, i), isMissing); found != nil {
				return found
			}
		}
	case reflect.Struct:
		for i := 0; i < value.NumField(); i++ {
			if field := value.Field(i); !mayHaveFields(field.Type()) && !field.IsZero() {
				continue // The body has it, so its tag need not be read.
			}
			if found := findInField(value.Type().Field(i), value.Field(i), path, isMissing); found != nil {
				return found
			}
		}
	}
	return nil
}

// decodesItself reports whether a type has its own form in JSON, which need not have its fields.
func decodesItself(t reflect.Type) bool {
	t = reflect.PointerTo(t)
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[jsonv2.UnmarshalerFrom]()) ||
		t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func mayHaveFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct || t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice
}

func findInField(field reflect.StructField, value reflect.Value, path []any, isMissing func([]any) bool) []any {
	tag := field.Tag.Get("json")
	name, options, _ := strings.Cut(tag, ",")
	switch {
	case field.Anonymous && name == "":
		return findMissing(value, path, isMissing)
	case !field.IsExported() || tag == "-":
		return nil
	case name == "":
		name = field.Name
	}
	path = append(path, name)
	if value.IsZero() && isMissing(path) {
		canBeNil := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, value.Kind())
		if canBeNil || strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero") {
			return nil
		}
		return path
	}
	return findMissing(value, path, isMissing)
}

// valueAt ignores the case of names, as encoding/json does.
func valueAt(parsed any, path []any) any {
	if len(path) == 0 {
		return parsed
	}
	switch parent := parsed.(type) {
	case []any:
		if i, ok := path[0].(int); ok && i < len(parent) {
			return valueAt(parent[i], path[1:])
		}
	case map[string]any:
		for name, value := range parent {
			if wanted, ok := path[0].(string); ok && strings.EqualFold(name, wanted) {
				return valueAt(value, path[1:])
			}
		}
	}
	return nil
}
