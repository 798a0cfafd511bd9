package links

import (
	"context"
	"time"
)

// Step lets a test drive a worker that was not started.
func (w *Worker) Step(ctx context.Context) (time.Duration, error) {
	w.queue.hasWorker.Store(true)
	return w.sendNextMail(ctx)
}
