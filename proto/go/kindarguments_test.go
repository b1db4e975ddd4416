package holdfast

import (
	"fmt"
	"testing"
)

// A timeOfDay is a struct in Go, and a string in JSON.
type timeOfDay struct{ Hour, Minute int }

func (t timeOfDay) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%02d:%02d", t.Hour, t.Minute), nil
}

func (t *timeOfDay) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%d:%d", &t.Hour, &t.Minute)
	return err
}

func TestAnArgumentThatDecodesItselfHasNoRequiredFields(t *testing.T) {
	type reminder struct {
		At timeOfDay `json:"at"`
	}
	if args, err := decodeArguments[reminder]([]byte(`{"at": "09:00"}`)); err != nil || args.At.Hour != 9 {
		t.Errorf("got %v and the error %v", args, err)
	}
	if _, err := decodeArguments[reminder]([]byte(`{}`)); fmt.Sprint(err) != "the field at is missing" {
		t.Errorf("got the error %v", err)
	}
}

func TestNilSlicesAndMapsAreSentAsEmptyOnes(t *testing.T) {
	type order struct {
		Items  []string       `json:"items"`
		Prices map[string]int `json:"prices"`
		Coupon *string        `json:"coupon"`
		Notes  []string       `json:"notes,omitempty"`
	}
	job, err := NewKind[order](NewJobs(nil), "order", KindOptions{}).Outgoing(order{})
	if want := `{"items":[],"prices":{},"coupon":null}`; err != nil || string(job.Body) != want {
		t.Errorf("got %s and the error %v", job.Body, err)
	}
}
