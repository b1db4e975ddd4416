// Package testnode lists the nodes that holdfasttest is running, so that clients can prefer them to a real cluster.
package testnode

import (
	"slices"
	"sync"
)

var (
	mu      sync.RWMutex
	running []string
)

// Add lists a node until the returned function is called.
func Add(address string) (remove func()) {
	mu.Lock()
	defer mu.Unlock()
	running = append(running, address)
	return func() {
		mu.Lock()
		defer mu.Unlock()
		running = slices.DeleteFunc(running, func(other string) bool { return other == address })
	}
}

// Choose returns preferred if that is a test node, otherwise the newest one, or "" if none is running.
func Choose(preferred string) string {
	mu.RLock()
	defer mu.RUnlock()
	switch {
	case len(running) == 0:
		return ""
	case slices.Contains(running, preferred):
		return preferred
	}
	return running[len(running)-1]
}
