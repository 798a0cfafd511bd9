// Package causes carries an internal error from a method of grpc-go to the adapter, which logs it.
//
// grpc-go gives a method's error only to the options of its server, which belong to the module. So the error's gRPC status has a random
// ID, and the adapter finds that ID in the response's trailers. The cause itself never leaves the process.
package causes

import (
	"crypto/rand"
	"sync"
)

// capacity limits the memory of errors that nobody takes, such as those of a server outside holon. The adapter takes an error as soon
// as its call has ended.
const capacity = 4096

var (
	mu   sync.Mutex
	kept = map[string]error{}
	// ids is a ring of the latest IDs, and oldest is the position that is overwritten next.
	ids    [capacity]string
	oldest int
)

// Keep returns a new ID for err.
func Keep(err error) string {
	id := rand.Text()
	mu.Lock()
	defer mu.Unlock()
	delete(kept, ids[oldest])
	ids[oldest] = id
	oldest = (oldest + 1) % capacity
	kept[id] = err
	return id
}

// Take returns the error with the given ID, and forgets it. It returns nil for an unknown ID, such as that of another process.
func Take(id string) error {
	mu.Lock()
	defer mu.Unlock()
	err := kept[id]
	delete(kept, id)
	return err
}
