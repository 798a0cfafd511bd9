package consumer

import (
	"errors"
	"sync"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

const (
	// parallelHandlers is how many handlers run at once on PostgreSQL. That leaves half of a module's sessions to requests.
	parallelHandlers = 8
	// maxChainTime is for how long a chain of handlers keeps its connection, for which others may be waiting.
	maxChainTime = 50 * time.Millisecond
	// When separateWriter.conflictScore reaches maxConflictScore, handlers run one at a time for serialPeriod.
	maxConflictScore = 24
	serialPeriod     = 30 * time.Second
)

var errGoexit = errors.New("the handler has ended its goroutine")

// separateWriter runs each handler in a transaction of its own. On PostgreSQL it runs them in parallel, unless most of them roll each other
// back, as they do if all change one row.
type separateWriter struct {
	callQueue
	inbox model.InboxPort
	// isChained is true on PostgreSQL, where a handler's receipt travels with the COMMIT of the handler before it.
	isChained bool

	mu sync.Mutex
	// conflictScore rises by 1 with each rollback of a parallel transaction, and falls by 1 with any other transaction.
	conflictScore int
	serialUntil   time.Time
}

func newSeparateWriter(ports *model.Ports, goroutines *wake.InFlight) *separateWriter {
	w := &separateWriter{inbox: ports.Inbox, isChained: ports.Shared}
	if !ports.Shared {
		w.callQueue = newCallQueue(sqliteBatchSize, goroutines, w.run) // they commit one by one, and share a sync
		return w
	}
	w.callQueue = newCallQueue(1, goroutines, w.run)
	w.extraWorkers = make(chan struct{}, parallelHandlers-1)
	w.allowsExtra = w.runsInParallel
	return w
}

// run runs the handler of current. On PostgreSQL it continues with further calls, whose receipts then need no round trip.
func (w *separateWriter) run(current *queuedHandlerCall) {
	var next *queuedHandlerCall
	resolveNext := func(follows bool) {
		if follows {
			w.finish(current, nil)
			current = next
		} else if next != nil {
			next.done <- errRunAlone
		}
		next = nil
	}
	began := time.Now()
	err := errGoexit
	defer resolveNext(false)
	defer func() { w.finish(current, err) }()
	defer model.RecoverPanic(&err) // as of an AfterCommit function
	if !w.isChained {
		err = current.runAlone(w.inbox)
		return
	}
	takeNext := func() *model.Effect {
		if time.Since(began) < maxChainTime {
			next = w.take()
		}
		if next == nil {
			return nil
		}
		return &next.effect
	}
	err = w.inbox.HandleInSequence(&current.effect, takeNext, resolveNext)
}

// finish counts the rollbacks of a call, and passes it its result.
func (w *separateWriter) finish(call *queuedHandlerCall, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if call.runs > 1 && len(w.extraWorkers) > 0 {
		w.conflictScore += call.runs - 1
	} else {
		w.conflictScore = max(w.conflictScore-1, 0)
	}
	if w.conflictScore >= maxConflictScore {
		w.conflictScore = 0
		w.serialUntil = time.Now().Add(serialPeriod)
	}
	call.done <- err
}

func (w *separateWriter) runsInParallel() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().After(w.serialUntil)
}
