// The handler of this worker fails in the way that its job names. See ../test_names.py.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"

	"gopkg.in/yaml.v3"

	holdfast "holdfast.example/proto/go"
)

func fetch(status, number string) error {
	response, err := http.Get(os.Getenv("SERVICE") + "/" + status + "/" + number)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	return fmt.Errorf("order %s: status %d: %s", number, response.StatusCode, page)
}

func handle(_ context.Context, m *holdfast.Message) error {
	way, number, _ := strings.Cut(string(m.Body), " ")
	switch way {
	case "404", "503":
		return fmt.Errorf("sync failed: %w", fetch(way, number))
	case "yaml":
		var order struct{ Amount int }
		return yaml.Unmarshal([]byte("amount: x"+number), &order)
	case "joined":
		_, err := os.Open("/missing/" + number)
		return errors.Join(err, errors.New("rollback failed"))
	case "unlocked":
		_, err := os.Open("/missing/" + number)
		return errors.Join(err, errors.New("unlock failed"))
	default:
		panic(fmt.Errorf("no order %s", number))
	}
}

func main() {
	client, err := holdfast.New(holdfast.Options{})
	if err == nil {
		err = holdfast.Serve(context.Background(), client.Queue(os.Args[1]).Worker(handle))
	}
	if err != nil {
		log.Fatal(err)
	}
}
