// What the Go load programs share. ../README.md describes their arguments and output.
package main

import (
	"bufio"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const batchSize, startInterval = 1000, 10 * time.Millisecond

var (
	mode, queueName    = os.Args[1], os.Args[2]
	total, concurrency = must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4]))
	began              = time.Now()
	text               = strings.Repeat("x", 130)
	counted            atomic.Int64
	delays             []any
	delaysLock         sync.Mutex
)

type job struct {
	ID     string `json:"id" river:"unique"`
	SentUS int64  `json:"sent_us"`
	Text   string `json:"text"`
}

func newJob() job {
	return job{fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()), time.Since(began).Microseconds(), text}
}

// library is what a load needs of a job library. Each method ends the program if it fails.
type library interface {
	send(job)
	fill(batches int)
	work()
}

func handle(j job) {
	if mode == "start" {
		delaysLock.Lock()
		defer delaysLock.Unlock()
		delays = append(delays, time.Since(began).Microseconds()-j.SentUS)
	}
	counted.Add(1)
}

func run(l library) {
	switch mode {
	case "sends", "plain":
		for i := 0; i < concurrency; i++ {
			go func() {
				for {
					l.send(newJob())
					counted.Add(1)
				}
			}()
		}
	case "jobs":
		l.fill(total / batchSize)
		l.work()
	case "start":
		go l.work()
		for i := 0; i < total; i++ {
			time.Sleep(startInterval)
			l.send(newJob())
		}
	}
}

func report() {
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		delaysLock.Lock()
		fmt.Println(append([]any{counted.Load()}, delays...)...)
		delays = nil
		delaysLock.Unlock()
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
