package main

import (
	"context"
	"encoding/hex"
	"reflect"
	"strings"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

// methodOf returns the method of Ops that has the name of a protocol operation.
func methodOf(ops holdfast.Ops, name string) reflect.Value {
	var methodName strings.Builder
	for word := range strings.SplitSeq(name, "_") {
		methodName.WriteString(strings.ToUpper(word[:1]) + word[1:])
	}
	return reflect.ValueOf(ops).MethodByName(methodName.String())
}

func invoke(ctx context.Context, method, request reflect.Value) error {
	results := method.Call([]reflect.Value{reflect.ValueOf(ctx), request})
	err, _ := results[len(results)-1].Interface().(error)
	return err
}

// sendPacked calls an operation with the fields that are given as msgpack in hex.
func sendPacked(ctx context.Context, ops holdfast.Ops, name, packed string) error {
	method := methodOf(ops, name)
	request := reflect.New(method.Type().In(1))
	if err := wire.Decode(must(hex.DecodeString(packed)), request.Interface().(wire.Record)); err != nil {
		return err
	}
	return invoke(ctx, method, request.Elem())
}

func operation(ctx context.Context, ops holdfast.Ops, name string, fields object) error {
	method := methodOf(ops, name)
	request := reflect.New(method.Type().In(1)).Elem()
	for key, value := range fields {
		field := request.FieldByNameFunc(func(each string) bool { return strings.EqualFold(each, key) })
		if field.Kind() == reflect.Pointer {
			field.Set(reflect.New(field.Type().Elem()))
			field = field.Elem()
		}
		switch key {
		case "id":
			value = must(wire.ParseID(value.(string)))
		case "session":
			value = must(hex.DecodeString(value.(string)))
		}
		field.Set(reflect.ValueOf(value).Convert(field.Type()))
	}
	return invoke(ctx, method, request)
}
