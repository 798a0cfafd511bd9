package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/storage"
)

// errRival says that a second node has written to the generation.
var errRival = errors.New("another node with this name and a copy of this data dir has written to the generation")

// member is a module in a generation.
type member struct {
	module   string
	follower *storage.Follower
	replica  litestream.ReplicaClient

	// The stream's goroutine owns these. closed is the Changes.Closed of the last round, and sent says that the target has the spool.
	spool  spool
	closed string
	sent   bool

	// left is guarded by rounds.mu.
	left bool
}

// rounds turns the changes of a generation's modules into transactions at the target.
type rounds struct {
	// writer is random, so that the files of two nodes always differ.
	writer  uint64
	written prometheus.Counter
	// spooled is the round in the spools, zero for none. contested says that a copy of this node may write the same round.
	spooled   archive.Instant
	contested bool

	mu      sync.Mutex
	members []*member
	// last is the newest round that the target has of all members.
	last archive.Instant
	// held is the time of the oldest commit that is neither at the target nor in a follower, zero for none.
	held time.Time
	// abandoned is since when the rounds do not count any more, zero while they do.
	abandoned time.Time
}

// state returns the members that have not left, and the last complete round.
func (r *rounds) state() ([]*member, archive.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.members), func(m *member) bool { return m.left }), r.last
}

// member returns nil for a module that has left or never was there.
func (r *rounds) member(module string) *member {
	members, _ := r.state()
	if i := slices.IndexFunc(members, func(m *member) bool { return m.module == module }); i >= 0 {
		return members[i]
	}
	return nil
}

func (r *rounds) leave(module string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.members {
		m.left = m.left || m.module == module
	}
}

// dropLeft releases the members that have left. It is called between rounds.
func (r *rounds) dropLeft() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members = slices.DeleteFunc(r.members, func(m *member) bool {
		if m.left {
			m.close()
		}
		return m.left
	})
}

func (m *member) close() {
	m.spool.reset()
	_ = m.follower.Close() // it has only read
}

// lacking returns the time of the oldest commit that the target lacks, zero for none.
func (r *rounds) lacking() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := earlier(r.held, r.abandoned)
	for _, m := range r.members {
		if _, since := m.follower.Pending(); !m.left {
			oldest = earlier(oldest, since)
		}
	}
	return oldest
}

func (r *rounds) hold(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = earlier(r.held, since)
}

func (r *rounds) abandon(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandoned = earlier(r.abandoned, since)
}

// earlier ignores a zero time.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// read puts the next round into the spools of the members, unless no page has changed.
func (r *rounds) read(ctx context.Context, members []*member, last archive.Instant) error {
	followers := make([]*storage.Follower, len(members))
	for i, m := range members {
		followers[i] = m.follower
	}
	err := storage.ReadChanges(ctx, followers, 0, func(all []storage.Changes) error {
		for i, c := range all {
			members[i].closed = c.Closed
		}
		if !slices.ContainsFunc(all, func(c storage.Changes) bool { return c.Count > 0 }) {
			return nil
		}
		// The time is rounded up, so that a restore to a time has nothing later. It rises even when the clock steps back.
		next := archive.Instant{TXID: last.TXID + 1, At: time.UnixMilli(max(all[0].At.UnixMilli(), last.At.UnixMilli()) + 1).UTC()}
		for i, c := range all {
			members[i].sent = false
			if err := archive.EncodeRound(&members[i].spool, c, next, r.writer); err != nil {
				return fmt.Errorf("read the changes of module %s: %w", members[i].module, err)
			}
			r.hold(c.Since) // before the follower forgets it
		}
		r.spooled = next
		return nil
	})
	if err != nil {
		for _, m := range members {
			m.spool.reset()
		}
	}
	return err
}

// upload sends the spools that the target does not have yet, side by side. When it succeeds the round is complete.
func (r *rounds) upload(ctx context.Context, members []*member) error {
	if r.spooled.TXID != 0 {
		if r.contested { // the first file decides, so that two nodes never write a part of the round each
			if err := r.send(ctx, members[0]); err != nil {
				return err
			}
			r.contested = false
		}
		errs := make([]error, len(members))
		var all sync.WaitGroup
		for i, m := range members {
			all.Go(func() { errs[i] = r.send(ctx, m) })
		}
		all.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.spooled.TXID != 0 {
		r.last = r.spooled
	}
	r.spooled, r.held = archive.Instant{}, time.Time{}
	return nil
}

func (r *rounds) send(ctx context.Context, m *member) error {
	if m.sent {
		return nil
	}
	file, err := archive.WriteRound(ctx, m.replica, r.spooled.TXID, m.spool.reader())
	switch {
	case errors.Is(err, target.ErrExists):
		return finalError{errRival}
	case err != nil:
		return err
	}
	r.written.Add(float64(file.Size))
	m.spool.reset()
	m.sent = true
	return nil
}
