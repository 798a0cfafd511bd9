package delivery

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// A write triggers a new check of the free space if the last result is older than maxDiskStateAge. A module without writes checks
	// every idleDiskCheckInterval.
	maxDiskStateAge       = time.Second
	idleDiskCheckInterval = 5 * time.Second
	// diskTimeout is how long a check may take before the disk is reported as not responding.
	diskTimeout = 5 * time.Second
)

var errDiskTimeout = errors.New("the disk did not report its free space")

// DiskState is the result of the last check of the disk that holds a module's store.
type DiskState struct {
	Module string `json:"module"`
	// Low is true while the module refuses to publish events because the disk is almost full. The field Since says when that began. It
	// ends when the free space reaches the number of bytes in the field Need.
	Low   bool      `json:"low"`
	Since time.Time `json:"since,omitzero"`
	// Free, Reusable, MinFree and Need are in bytes:
	//   - Free is the free space of the disk.
	//   - Reusable is the unused space inside the module's database file. It counts as free as long as Free is at least half of
	//     MinFree.
	//   - MinFree is the setting data.min_free.
	//   - Need is the free space that writes require. It is larger than MinFree while the disk is low.
	Free     int64 `json:"free_bytes"`
	Reusable int64 `json:"reusable_bytes"`
	MinFree  int64 `json:"min_free_bytes"`
	Need     int64 `json:"need_bytes"`
	// Looked is the time of the last check of the free space. It is zero before the first check.
	Looked time.Time `json:"looked,omitzero"`
	// SilentSince is the start of a check of the free space that has been hanging for seconds. It is zero if no check hangs. Writes to
	// such a disk are likely to hang too.
	SilentSince time.Time `json:"silent_since,omitzero"`
	// Elsewhere is true if the module's data is on PostgreSQL, whose disk this node cannot see.
	Elsewhere bool `json:"elsewhere,omitempty"`
}

// diskMonitor checks the free space of a module's disk in the background. Writes use its last result and never wait for a check, because
// a network disk that is unavailable can block a check for any time.
type diskMonitor struct {
	free     func() (int64, error)
	reusable func() int64
	clock    *Clock
	log      *slog.Logger
	outage   *model.OutageLogger
	// checkWanted asks the background goroutine to check the free space now.
	checkWanted chan struct{}
	started     atomic.Bool
	// last is the result of the latest check, and is never nil. Its times include the monotonic clock's reading, so setting the wall
	// clock back does not delay the next check.
	last atomic.Pointer[DiskState]
	// checkingSince is when the current check of the free space began. It is nil if no check is running.
	checkingSince atomic.Pointer[time.Time]
}

func newDiskMonitor(p OutboxParams, clock *Clock) *diskMonitor {
	m := &diskMonitor{
		free: p.Free, reusable: p.Reusable, clock: clock, log: p.Log, checkWanted: make(chan struct{}, 1),
		outage: model.NewOutageLogger(p.Log, "the disk responds again"),
	}
	if m.reusable == nil {
		m.reusable = func() int64 { return 0 }
	}
	m.last.Store(&DiskState{Module: p.Module, MinFree: p.Settings.MinFree, Need: p.Settings.MinFree})
	return m
}

// errorIfAlmostFull returns a StorageFull error if the disk was almost full at the last check. If that result is old, errorIfAlmostFull requests a
// new check in the background. Before the monitor has started, errorIfAlmostFull does the check itself.
func (m *diskMonitor) errorIfAlmostFull() error {
	if m.isStale() {
		if !m.started.Load() {
			m.readFreeSpace()
		}
		wake.Notify(m.checkWanted)
	}
	if s := m.last.Load(); s.Low {
		return status.New(status.StorageFull, "", "the disk of module %s has less than %d MiB free (data.min_free)", s.Module, s.MinFree>>20).
			With(status.DetailRetryAfter, "30").
			With(status.DetailHint, "free space on the disk that holds the data dir, or set data.min_free lower; all confirmed data is safe")
	}
	return nil
}

// start does the first check of the free space. So an almost full disk is logged at startup, and no write is accepted before the disk
// was checked.
func (m *diskMonitor) start() {
	m.readFreeSpace()
	m.started.Store(true)
}

// run checks the disk on request and periodically, until ctx ends.
func (m *diskMonitor) run(ctx context.Context) {
	var checks sync.WaitGroup
	defer checks.Wait()
	tick := time.NewTicker(idleDiskCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.checkWanted:
		case <-tick.C:
			m.clock.now() // so that an idle node notices a jump of the clock too
			if since := m.state().SilentSince; !since.IsZero() && m.outage.RecordFailure(errDiskTimeout) {
				m.log.Error("the disk does not respond", "since", since, "err", errDiskTimeout)
			}
		}
		if m.checkingSince.Load() == nil && m.isStale() {
			checks.Go(m.readFreeSpace)
		}
	}
}

// readFreeSpace reads the disk's free space and stores the result in m.last. It does nothing if another check is running.
func (m *diskMonitor) readFreeSpace() {
	now := time.Now()
	if !m.checkingSince.CompareAndSwap(nil, &now) {
		return
	}
	defer m.checkingSince.Store(nil)
	free, err := m.free()
	m.outage.RecordRecovery(context.Background())
	s := *m.last.Load()
	s.Looked = time.Now()
	defer m.last.Store(&s)
	if err != nil {
		return // a write to a broken disk reports its own error
	}
	s.Free, s.Reusable = free, m.reusable()
	available := free
	if free >= s.MinFree/2 { // reusable space serves only the module's own data, but journals and other modules need the disk too
		available += s.Reusable
	}
	switch low := available < s.Need; {
	case low && !s.Low:
		s.Low, s.Since, s.Need = true, s.Looked, s.MinFree+s.MinFree/4 // the margin keeps the state from flapping
		m.log.Error("the disk is low: business writes are refused", "free_bytes", free, "reusable_bytes", s.Reusable,
			"min_free", s.MinFree, "hint", "free space there, or set data.min_free lower")
	case !low && s.Low:
		s.Low, s.Since, s.Need = false, time.Time{}, s.MinFree
		m.log.Info("the disk has space again: business writes are accepted", "free_bytes", free, "reusable_bytes", s.Reusable)
	}
}

func (m *diskMonitor) isStale() bool { return time.Since(m.last.Load().Looked) >= maxDiskStateAge }

func (m *diskMonitor) state() DiskState {
	s := *m.last.Load()
	if since := m.checkingSince.Load(); since != nil && time.Since(*since) >= diskTimeout {
		s.SilentSince = *since
	}
	return s
}
