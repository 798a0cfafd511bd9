// Package causes carries an internal error from a method of grpc-go to the node's log.
//
// grpc-go gives a method's error only to the options of its server, which belong to the module. So the error's gRPC status has a random
// ID, and the adapter finds that ID in the response's trailers, and logs the error with its request. The cause itself never leaves the
// process.
//
// A cancelled call has no trailers, and a wrapper may turn them into another protocol. So an error that the adapter does not take goes to
// the default logger, which is the node's.
package causes

import (
	"crypto/rand"
	"log/slog"
	"sync"
	"time"
)

// keepTime is how long an error waits for the adapter, which takes it as soon as its call has ended.
const keepTime = time.Second

// keptError is an error that waits to be logged.
type keptError struct {
	id      string
	err     error
	isTaken bool
}

var (
	mu   sync.Mutex
	byID = map[string]*keptError{}
	// byError finds the ID again, because grpc-go and interceptors may each ask an error for its status.
	byError = map[error]*keptError{}
)

// Keep returns the ID of err, which must be a pointer.
func Keep(err error) string {
	mu.Lock()
	defer mu.Unlock()
	if k, found := byError[err]; found {
		return k.id
	}
	k := &keptError{id: rand.Text(), err: err}
	byID[k.id] = k
	byError[err] = k
	time.AfterFunc(keepTime, func() {
		if isTaken := forget(k); !isTaken {
			slog.Error("request failed", "err", err, "error_id", k.id) //nolint:forbidigo // an error knows neither its request nor its node
		}
	})
	return k.id
}

func forget(k *keptError) (isTaken bool) {
	mu.Lock()
	defer mu.Unlock()
	delete(byID, k.id)
	delete(byError, k.err)
	return k.isTaken
}

// Take returns the error with the given ID, which the caller must log. It returns nil for an unknown ID, such as that of another process.
func Take(id string) error {
	mu.Lock()
	defer mu.Unlock()
	k, found := byID[id]
	if !found {
		return nil
	}
	k.isTaken = true
	return k.err
}
