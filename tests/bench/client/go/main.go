// The lives through the Go client. ../README.md describes the arguments and the output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	holdfast "holdfast.example/proto/go"
)

const senders, held, unhandled, pause = 32, 1024, 4096, 2 * time.Millisecond

var sent, handled atomic.Int64
var gate sync.Mutex

func send(queue *holdfast.Queue) {
	batch := make([]holdfast.Outgoing, 32)
	for i := range batch {
		batch[i] = holdfast.NewOutgoing(make([]byte, 100))
	}
	for {
		gate.Lock()
		for sent.Load() > handled.Load()+unhandled {
			time.Sleep(pause)
		}
		gate.Unlock()
		if _, err := queue.SendBatch(context.Background(), batch...); err != nil {
			log.Fatal(err)
		}
		sent.Add(int64(len(batch)))
	}
}

func count(context.Context, *holdfast.Message) error {
	handled.Add(1)
	return nil
}

func main() {
	client, err := holdfast.New(holdfast.Options{})
	if err != nil {
		log.Fatal(err)
	}
	queue := client.Queue(os.Args[2])
	for i := 0; i < senders; i++ {
		go send(queue)
	}
	go func() { log.Fatal(queue.Work(context.Background(), count, holdfast.Concurrency(held))) }()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		fmt.Println(handled.Load())
	}
}
