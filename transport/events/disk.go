package events

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// disk remembers what was last seen of the free space, so that not every announcement asks.
type disk struct {
	last atomic.Pointer[look]
	// asked is when the look began that is under way, nil for none; wanted wakes the one who looks.
	asked  atomic.Pointer[time.Time]
	wanted chan struct{}
	// silence is a disk that gives no answer.
	silence trouble
}

// look is what was seen. Its times have the monotonic clock's reading: one that is set back must not keep anybody from
// looking again.
type look struct {
	at   time.Time
	free int64
	// reusable is what the store's own file had free.
	reusable int64
	low      bool
	// since is when it became low.
	since time.Time
}

// DiskState is what was last seen of the disk below a module's store.
type DiskState struct {
	Module string `json:"module"`
	// Low says that business writes are refused since Since, until as much as Need is free.
	Low   bool      `json:"low"`
	Since time.Time `json:"since,omitzero"`
	// Free, Reusable, MinFree (data.min_free) and Need are bytes. Reusable ones are free in the module's own file and count
	// as if the disk had them, as long as half of MinFree is free there. Need is more than MinFree while the disk is low.
	Free     int64 `json:"free_bytes"`
	Reusable int64 `json:"reusable_bytes"`
	MinFree  int64 `json:"min_free_bytes"`
	Need     int64 `json:"need_bytes"`
	// Looked is when, zero before the start.
	Looked time.Time `json:"looked,omitzero"`
	// SilentSince is when the disk was asked if it has given no answer for seconds, zero when it answers. Writes to it are
	// likely to hang, too.
	SilentSince time.Time `json:"silent_since,omitzero"`
	// Elsewhere says that a server keeps the module's data, whose disk is not known here.
	Elsewhere bool `json:"elsewhere,omitempty"`
}

// Disk tells what was last seen of the disk below the module's store. It asks nobody, and so does not wait.
func (o *Outbox) Disk() DiskState {
	l := o.disk.last.Load()
	return DiskState{
		Module: o.module, Low: l.low, Since: l.since, Free: l.free, Reusable: l.reusable, MinFree: o.settings.MinFree, Need: o.need(l.low), Looked: l.at,
		SilentSince: o.disk.silent(), Elsewhere: o.share != nil,
	}
}

// Disks tells of the disk below every store of this node.
func (a *Admin) Disks() []DiskState {
	out := make([]DiskState, 0, len(a.outboxes))
	for _, o := range a.outboxes {
		out = append(out, o.Disk())
	}
	return out
}

// room is how much the module can still write. What its own file has free is for its own data alone: journals and the
// modules that handle its events need some of the disk, too.
func (o *Outbox) room(l look) int64 {
	if l.free < o.settings.MinFree/2 {
		return l.free
	}
	return l.free + l.reusable
}

// need is how much must be free for the disk not to be low. Once it was, it must have a quarter more before it is well
// again, so that the answer does not flicker.
func (o *Outbox) need(low bool) int64 {
	if low {
		return o.settings.MinFree + o.settings.MinFree/4
	}
	return o.settings.MinFree
}

// silent returns since when the disk gives no answer, zero when it does.
func (d *disk) silent() time.Time {
	if asked := d.asked.Load(); asked != nil && time.Since(*asked) >= silentAfter {
		return *asked
	}
	return time.Time{}
}

// lookEvery is for how long a look at the disk is good; idleLook is how often there is one when nobody announces.
// silentAfter is how long a look may take before the disk is said to be silent.
const (
	lookEvery   = time.Second
	idleLook    = 5 * time.Second
	silentAfter = 5 * time.Second
)

var errSilent = errors.New("the disk did not report its free space")

// diskLow reports whether the disk had too little room when it was last looked at, and has it looked at again when that is
// a while ago. It does not wait for that: a network disk that is away keeps whoever asks for as long as it likes. Only
// before the start, when nobody else looks, the caller does.
func (o *Outbox) diskLow() bool {
	if time.Since(o.disk.last.Load().at) >= lookEvery {
		if !o.started.Load() {
			o.look()
		}
		select {
		case o.disk.wanted <- struct{}{}:
		default:
		}
	}
	return o.disk.last.Load().low
}

// keepLooking looks at the disk when somebody wants to know and once in a while, and at the clock, until ctx ends.
func (o *Outbox) keepLooking(ctx context.Context) {
	tick := time.NewTicker(idleLook)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.disk.wanted:
		case <-tick.C:
			o.clock.now()
			if since := o.disk.silent(); !since.IsZero() && o.disk.silence.again(errSilent) {
				o.log.Error("the disk does not respond", "since", since, "err", errSilent)
			}
		}
		if o.disk.asked.Load() == nil && time.Since(o.disk.last.Load().at) >= lookEvery {
			o.running.Go(o.look)
		}
	}
}

// look asks for the free space, unless somebody does already, and waits for the answer.
func (o *Outbox) look() {
	now := time.Now()
	if !o.disk.asked.CompareAndSwap(nil, &now) {
		return
	}
	defer o.disk.asked.Store(nil)
	free, err := o.free()
	if lasted, tell := o.disk.silence.over(); tell {
		o.log.Info("the disk responds again", "after", lasted)
	}
	last := o.disk.last.Load()
	seen := *last
	seen.at = time.Now()
	if err == nil { // otherwise the write itself will tell
		seen.free, seen.reusable = free, o.reusable()
		seen.low = o.room(seen) < o.need(seen.low)
	}
	switch {
	case seen.low && !last.low:
		seen.since = seen.at
		o.log.Error("the disk is low: business writes are refused", "free_bytes", free, "reusable_bytes", seen.reusable,
			"min_free", o.settings.MinFree, "hint", "free space there, or set data.min_free lower")
	case last.low && !seen.low:
		seen.since = time.Time{}
		o.log.Info("the disk has space again: business writes are accepted", "free_bytes", free, "reusable_bytes", seen.reusable)
	}
	o.disk.last.Store(&seen)
}
