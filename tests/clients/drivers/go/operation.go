package main

import (
	"context"
	"encoding/hex"
	"reflect"
	"strings"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

// operation calls the method of Ops that has the name of a protocol operation.
func operation(ctx context.Context, ops holdfast.Ops, name string, fields object) error {
	var methodName string
	for _, word := range strings.Split(name, "_") {
		methodName += strings.ToUpper(word[:1]) + word[1:]
	}
	method := reflect.ValueOf(ops).MethodByName(methodName)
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
	results := method.Call([]reflect.Value{reflect.ValueOf(ctx), request})
	err, _ := results[len(results)-1].Interface().(error)
	return err
}
