package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/storage/internal/upkeep"
)

// Changes are the pages of one file that have changed, as they were at one instant. They can be read until ReadChanges returns.
type Changes struct {
	// At is the instant, and Since the time of the oldest change. Since is zero if there is none but those of [DB.Check].
	At, Since time.Time
	// PageSize is in bytes. Pages is the size of the file, and Count how many pages Each gives.
	PageSize int
	Pages    uint32
	Count    int
	// Closed is empty unless the store is closed and no pages follow these. Follow takes it to go on from here.
	Closed string

	each func(func(number uint32, page []byte) error) error
}

// Each calls fn for each page, in ascending order. A page is valid until fn returns. SQLite's lock page, which has no content, is left out.
func (c Changes) Each(fn func(number uint32, page []byte) error) error { return c.each(fn) }

const (
	// lockOffset is where the page begins that SQLite uses only for locks.
	lockOffset = 1 << 30
	// otherCommit is how long the commits of one file wait at first for a commit of another to end. Then they go on, and the instant is tried
	// again with twice the wait: on a slow disk, busy files would never be between commits together.
	otherCommit = 20 * time.Millisecond
)

// ReadChanges calls read with the changes of each follower, in their order, all as of one instant. If read returns an error, the pages
// still count as changed. With a limit above 0 each follower gives at most so many bytes, and the next call goes on behind them.
//
// Journals grow and stores cannot close while read runs, so it must not wait for the network.
//
// Errors: ErrChangesLost, Unavailable when a store closes or starts again during a large read, ErrCorrupt, read's and ctx's.
func ReadChanges(ctx context.Context, followers []*Follower, limit int64, read func([]Changes) error) (err error) {
	sorted := slices.SortedFunc(slices.Values(followers), func(a, b *Follower) int { return cmp.Compare(a.module, b.module) })
	r := reading{followers: followers, limit: limit}
	for _, f := range sorted {
		f.reading.Lock()
		defer f.reading.Unlock()
		if f.lost != nil {
			return f.lost
		}
		if f.conn != nil {
			r.open = append(r.open, f)
			f.file.snapshots.Add(1)
			defer f.file.snapshots.Add(-1)
		}
	}
	defer r.end(ctx)
	if err := r.begin(ctx); err != nil {
		return err
	}
	err = read(r.changes)
	for _, f := range followers {
		f.changed.Finish(err == nil)
	}
	return err
}

// reading is one call of ReadChanges.
type reading struct {
	followers []*Follower
	// open are the followers whose store is open.
	open    []*Follower
	limit   int64
	changes []Changes
}

// begin fixes the instant.
func (r *reading) begin(ctx context.Context) error {
	for {
		if err := r.stopCommits(ctx); err != nil {
			return err
		}
		behind, err := r.take(ctx)
		for _, f := range r.open {
			f.set.tail.Unlock()
		}
		if behind == nil || err != nil {
			return err
		}
		// Only a transaction of the writer can tell for sure what another program has committed.
		r.end(ctx)
		if err := behind.own.Write(Freeing(upkeep.Mark(ctx)), func(context.Context, ownQueries) error { return nil }); err != nil {
			return err
		}
	}
}

// stopCommits takes the turn of every tail. A transaction that is under way holds up nobody, but a slow commit would.
func (r *reading) stopCommits(ctx context.Context) error {
	for held, patience := 0, otherCommit; held < len(r.open); {
		wait, cancel := ctx, func() {}
		if held > 0 {
			wait, cancel = context.WithTimeout(ctx, patience)
		}
		err := r.open[held].set.tail.LockContext(wait)
		cancel()
		if err == nil {
			held++
			continue
		}
		for _, f := range r.open[:held] {
			f.set.tail.Unlock()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		r.open[0], r.open[held], held = r.open[held], r.open[0], 0 // the slow one first
		patience *= 2
	}
	return nil
}

// take begins the transactions and takes the changed pages, unless it returns a file that another program has written to.
func (r *reading) take(ctx context.Context) (behind *Follower, err error) {
	quick := context.WithoutCancel(ctx) // a context that can end costs a goroutine for each statement
	sizes := make([]uint32, len(r.followers))
	for i, f := range r.followers {
		if sizes[i] = f.lastSize; f.conn == nil {
			continue
		}
		if sizes[i], err = f.begin(quick); err != nil {
			return nil, f.file.explain(err)
		}
		if f.set.tail.HasUnreadCommit() {
			return f, nil
		}
	}
	at := time.Now().UTC()
	for i, f := range r.followers {
		r.changes = append(r.changes, r.changesOf(ctx, f, at, sizes[i]))
	}
	return nil, nil
}

func (r *reading) changesOf(ctx context.Context, f *Follower, at time.Time, pages uint32) Changes {
	limit := 0
	if r.limit > 0 {
		limit = int(max(r.limit/int64(f.pageSize), 1))
	}
	numbers, since, left := f.changed.Take(pages, limit)
	c := Changes{At: at, Since: since, PageSize: f.pageSize, Pages: pages}
	if i, found := slices.BinarySearch(numbers, uint32(lockOffset/f.pageSize+1)); found {
		numbers = slices.Concat(numbers[:i], numbers[i+1:])
	}
	if c.Count = len(numbers); left == 0 {
		c.Closed = f.closed
	}
	c.each = func(fn func(uint32, []byte) error) error {
		for some := range slices.Chunk(numbers, pagesAtOnce) {
			if err := errors.Join(ctx.Err(), r.yield(len(numbers)*f.pageSize)); err != nil {
				return err
			}
			if err := f.readPages(context.WithoutCancel(ctx), some, fn); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}

// yield ends a read of so many bytes if it is a large one and a store waits for it.
func (r *reading) yield(bytes int) error {
	for _, f := range r.followers {
		if bytes > keptAtClose/4 && f.awaited.Load() {
			return f.db.notOpen()
		}
	}
	return nil
}

func (r *reading) end(ctx context.Context) {
	for _, f := range r.open {
		f.end(context.WithoutCancel(ctx))
	}
}
