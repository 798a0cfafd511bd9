package engine

import (
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"holon/transport/status"
)

// fullRetryAfter is how long a client should wait after the disk was full. Space is unlikely to be freed sooner.
const fullRetryAfter = 30 * time.Second

// DiskFullReporter creates the errors for a full disk. It logs once when the disk becomes full, and once when it has space again.
type DiskFullReporter struct {
	module  string
	log     *slog.Logger
	wasFull atomic.Bool
}

// NewDiskFullError returns the StorageFull error for a write that failed with cause.
func (s *DiskFullReporter) NewDiskFullError(cause error) error {
	if s.wasFull.CompareAndSwap(false, true) {
		s.log.Error("the disk is full: writes are refused until there is space", "err", cause)
	}
	return status.New(status.StorageFull, "", "the disk of module %s is full", s.module).
		With(status.DetailRetryAfter, strconv.Itoa(int(fullRetryAfter.Seconds()))).
		With(status.DetailHint, "free space on the disk that holds the data dir; all confirmed data is safe").
		WithCause(cause)
}

// MarkRecovered records that the disk is no longer full, because a commit has succeeded.
func (s *DiskFullReporter) MarkRecovered() {
	if s.wasFull.Load() && s.wasFull.CompareAndSwap(true, false) {
		s.log.Info("the disk has free space again: writes are accepted")
	}
}
