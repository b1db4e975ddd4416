package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"time"

	holdfast "holdfast.example/proto/go"
)

type object = map[string]any

type millis int64

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

type command struct {
	Op     string
	Packed string
	Fields object

	ID, Lanes, Count, Concurrency, Ahead, N                     int
	Do, Queue, Topic, To, Key, Receipt, Outcome, Reason, Filter string
	Trace, Cancellable, Auto, Wrapped                           bool
	Max                                                         uint32
	Message                                                     message
	Messages                                                    []message
	Workers                                                     []command

	Job, State, Result, Progress string
	Revoke, Report               bool
	Limit                        int

	Action, Name string
	CarriesOn    bool   `json:"carries_on"`
	OnDead       string `json:"on_dead"`
	CloseWithin  millis `json:"close_within_ms"`

	IncludeReady    bool  `json:"include_ready"`
	IsolateSuspects *bool `json:"isolate_suspects"`

	MaxFailures int64  `json:"max_failures"`
	Lease       millis `json:"lease_ms"`
	Wait        millis `json:"wait_ms"`
	Delay       millis `json:"delay_ms"`
	Every       millis `json:"every_ms"`
	Grace       millis `json:"grace_ms"`
	GiveUpAfter millis `json:"give_up_after_ms"`
	Timeout     millis `json:"timeout_ms"`
	Before      int64  `json:"before_ms"`
	Burn        millis `json:"burn_ms"`
}

type message struct {
	Body, Tag, Key, Group string
	Attributes            [][3]string
	Priority              uint32
	Bundle                []string

	DedupID string  `json:"dedup_id"`
	Delay   *millis `json:"delay_ms"`
	Retry   millis  `json:"retry_ms"`
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (m message) body() []byte { return must(hex.DecodeString(m.Body)) }

func (m message) options() []holdfast.SendOption {
	options := []holdfast.SendOption{
		holdfast.Tag(m.Tag), holdfast.Group(m.Group), holdfast.DedupID(m.DedupID), holdfast.Priority(m.Priority),
	}
	if m.Retry != 0 {
		options = append(options, holdfast.RetryPolicy(holdfast.WithRetry("fixed"), holdfast.WithRetryInitial(m.Retry.duration())))
	}
	if m.Key != "" {
		options = append(options, holdfast.Key(m.Key))
	}
	if m.Bundle != nil {
		options = append(options, holdfast.PartOf(bundleClient.Queue(m.Bundle[0]).Bundle(m.Bundle[1])))
	}
	if m.Delay != nil {
		options = append(options, holdfast.Delay(m.Delay.duration()))
	}
	for _, a := range m.Attributes {
		options = append(options, holdfast.Attribute(a[0], parseValue(a[1], a[2])))
	}
	return options
}

func parseValue(kind, text string) any {
	switch kind {
	case "bool":
		return text == "true"
	case "int":
		return must(strconv.ParseInt(text, 10, 64))
	case "float":
		return must(strconv.ParseFloat(text, 64))
	case "text":
		return string(must(hex.DecodeString(text)))
	case "bytes":
		return must(hex.DecodeString(text))
	}
	return nil
}

func describeValue(name string, value any) [3]string {
	switch value := value.(type) {
	case nil:
		return [3]string{name, "nil", ""}
	case int64:
		return [3]string{name, "int", fmt.Sprint(value)}
	case float64:
		return [3]string{name, "float", fmt.Sprint(value)}
	case string:
		return [3]string{name, "text", hex.EncodeToString([]byte(value))}
	case []byte:
		return [3]string{name, "bytes", hex.EncodeToString(value)}
	}
	return [3]string{name, fmt.Sprintf("%T", value), fmt.Sprint(value)}
}

func describeMessage(m *holdfast.Message) object {
	attributes := [][3]string{}
	for name, value := range m.Attributes {
		attributes = append(attributes, describeValue(name, value))
	}
	described := object{
		"id": m.ID.String(), "receipt": hex.EncodeToString(m.Receipt), "body": hex.EncodeToString(m.Body),
		"attributes": attributes, "deliveries": m.Deliveries, "failures": m.Failures,
	}
	if bundle := m.PartOf(); bundle != nil {
		described["bundle"] = []string{bundle.Queue(), bundle.Name()}
	}
	if counts, ok := m.BundleCounts(); ok {
		described["bundle_counts"] = []any{counts.Bundle, counts.Succeeded, counts.Dead, counts.Removed}
	}
	return described
}

func describeError(err error) object {
	if rejection, ok := errors.AsType[*holdfast.Error](err); ok {
		return object{"status": rejection.Status.String(), "message": rejection.Message, "element": rejection.Element}
	}
	if errors.As(err, new(*holdfast.HandlersAbandonedError)) {
		return object{"status": "HandlersAbandoned", "message": err.Error()}
	}
	if errors.Is(err, context.Canceled) {
		return object{"status": "Cancelled", "message": err.Error()}
	}
	panic(err)
}
