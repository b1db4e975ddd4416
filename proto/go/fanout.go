package holdfast

import "sync"

const (
	sharedCopies     = 1024 // in one request, because all other changes wait while the nodes store them
	presumedCopies   = 64   // of one message, until a response tells
	rememberedTopics = 1024
)

// A fanOut decides how many separate publishes to one topic may share a request: see "Rules for
// clients" in docs/protocol.md.
type fanOut struct {
	mu     sync.Mutex
	copies map[string]int
}

func (f *fanOut) most(topic string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	copies, known := f.copies[topic]
	if !known {
		copies = presumedCopies
	}
	return max(sharedCopies/copies, 1)
}

// learn takes the results of the topic's last response.
func (f *fanOut) learn(topic string, results []Result) {
	copies := 1
	for i := range results {
		copies = max(copies, results[i].Copies)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.copies == nil || len(f.copies) > rememberedTopics {
		f.copies = map[string]int{}
	}
	f.copies[topic] = copies
}
