package wire

import (
	"log/slog"
	"sync"
	"sync/atomic"
)

// maxIdle is how many workers wait for work. A goroutine used again has its stack grown already, which for short calls
// costs more than the call.
const maxIdle = 256

// executor runs the calls of all connections of a Server on worker goroutines, and accounts for their memory. A call never waits for
// a worker: only Limits restricts the number of calls.
type executor struct {
	handler Handler
	log     *slog.Logger
	// held is the size in bytes of all calls that are arriving or running. inFlight is the number of running calls.
	held, inFlight atomic.Int64
	taskPool       sync.Pool

	// tasks passes a task to an idle worker.
	tasks   chan *task
	idle    atomic.Int32
	running sync.WaitGroup
	once    sync.Once
}

// run lets a worker that waits, or a new one, run the task.
func (w *executor) run(t *task) {
	select {
	case w.tasks <- t:
	default:
		w.running.Go(func() { w.work(t) })
	}
}

func (w *executor) work(t *task) {
	for ok := true; ok; {
		t.run()
		if w.idle.Add(1) > maxIdle {
			w.idle.Add(-1)
			return
		}
		t, ok = <-w.tasks
		w.idle.Add(-1)
	}
}

// stop ends the workers. No connection is left that could bring a task.
func (w *executor) stop() {
	w.once.Do(func() { close(w.tasks) })
	w.running.Wait()
}
