package consumer

import (
	"context"
	"errors"
	"time"

	"holon/transport/runtime/wake"
)

// errNotBegun means that an event's context has ended while its handler waited for the database.
var errNotBegun = errors.New("the handler has not begun")

// callQueue passes each handler call to a running worker, or starts a worker for it.
type callQueue struct {
	// work runs first, and may take further calls. It must answer each of them.
	work func(first *queuedHandlerCall)
	// goroutines lets the consumer wait for the workers.
	goroutines *wake.InFlight
	waiting    chan *queuedHandlerCall
	// workers has an element for each worker. After extraDelay, a waiting call may start one of extraWorkers instead, while
	// allowsExtra is true. Without extraWorkers, neither is used.
	workers, extraWorkers chan struct{}
	allowsExtra           func() bool
}

// extraDelay is for how long a call waits for a running worker, which saves it a round trip.
const extraDelay = 10 * time.Millisecond

func newCallQueue(workers int, goroutines *wake.InFlight, work func(*queuedHandlerCall)) callQueue {
	return callQueue{work: work, goroutines: goroutines, waiting: make(chan *queuedHandlerCall), workers: make(chan struct{}, workers)}
}

// submit waits for the result of a call.
func (q *callQueue) submit(ctx context.Context, call *queuedHandlerCall) error {
	var extraWorkers chan struct{}
	var delay <-chan time.Time
	if q.extraWorkers != nil {
		delay = time.After(extraDelay)
	}
	for {
		select {
		case q.waiting <- call:
			return <-call.done
		case q.workers <- struct{}{}:
			return q.runInWorker(call, q.workers)
		case <-delay:
			extraWorkers = q.extraWorkers
		case extraWorkers <- struct{}{}:
			if q.allowsExtra() {
				return q.runInWorker(call, extraWorkers)
			}
			<-extraWorkers
			extraWorkers = nil
		case <-ctx.Done():
			return errNotBegun
		}
	}
}

// runInWorker starts a worker that has an element in slots. The worker may outlast call.
func (q *callQueue) runInWorker(call *queuedHandlerCall, slots chan struct{}) error {
	q.goroutines.Begin() // it is never closed
	go func() {
		defer q.goroutines.End()
		defer func() { <-slots }()
		q.work(call)
	}()
	return <-call.done
}

// take returns a waiting call, or nil.
func (q *callQueue) take() *queuedHandlerCall {
	select {
	case call := <-q.waiting:
		return call
	default:
		return nil
	}
}
