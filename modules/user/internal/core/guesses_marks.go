package core

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Marks are times by name. A mark whose time has passed is the same as none.
type Marks map[string]time.Time

// GuessRows keep the marks that replicas share.
type GuessRows interface {
	// GuessMarks returns those of up to four names that have a mark.
	GuessMarks(ctx context.Context, names []string) (Marks, error)
	PutGuessMark(ctx context.Context, name string, until time.Time) error
	// RemoveGuessMarks removes some of the marks before a time: more than are added between two calls.
	RemoveGuessMarks(ctx context.Context, before time.Time) error
}

const (
	// maxMarks is how many marks are kept in memory.
	maxMarks = 200_000
	// sweepEvery is after how many changes the database's old marks are removed.
	sweepEvery = 100
)

// marks are what the limits on guessing remember. Replicas share them in the database. A module on a file has one instance, which keeps
// them in memory; so does a replica while its database takes no writes.
type marks struct {
	now func() time.Time
	// shared is nil for a file.
	shared  Store[GuessRows]
	changes atomic.Uint64

	mu    sync.Mutex
	local Marks
}

// read returns the marks of names.
func (m *marks) read(ctx context.Context, names []string) (Marks, error) {
	var stored Marks
	if m.shared != nil {
		err := m.shared.View(ctx, func(ctx context.Context, rows GuessRows) (err error) {
			stored, err = rows.GuessMarks(ctx, names)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest(names, stored), nil
}

// change sets the marks that fn returns for the present ones of names, in one step. fn may run several times. The error is fn's.
func (m *marks) change(ctx context.Context, names []string, fn func(Marks) (Marks, error)) error {
	var stored Marks
	if m.shared != nil {
		var refused error
		err := m.shared.Update(ctx, func(ctx context.Context, rows GuessRows) (err error) {
			if stored, err = rows.GuessMarks(ctx, names); err != nil {
				return err
			}
			m.mu.Lock()
			at := m.latest(names, stored)
			m.mu.Unlock()
			var set Marks
			set, refused = fn(at)
			for _, name := range slices.Sorted(maps.Keys(set)) { // replicas that lock rows in different orders deadlock
				if err := rows.PutGuessMark(ctx, name, set[name]); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			m.sweep(ctx)
			return refused
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	set, err := fn(m.latest(names, stored))
	if len(m.local) >= maxMarks {
		m.makeRoom()
	}
	maps.Copy(m.local, set)
	return err
}

// latest returns for each name the later of its stored and its local mark. The caller holds mu.
func (m *marks) latest(names []string, stored Marks) Marks {
	at := make(Marks, len(names))
	for _, name := range names {
		at[name] = later(m.local[name], stored[name])
	}
	return at
}

// sweep removes old marks from the database now and then. What a failure leaves behind goes the next time.
func (m *marks) sweep(ctx context.Context) {
	if m.changes.Add(1)%sweepEvery == 1 {
		_ = m.shared.Update(ctx, func(ctx context.Context, rows GuessRows) error { return rows.RemoveGuessMarks(ctx, m.now()) })
	}
}

// makeRoom forgets the marks that have passed, and then any, until a tenth of the room is free. The caller holds mu.
func (m *marks) makeRoom() {
	now := m.now()
	maps.DeleteFunc(m.local, func(_ string, until time.Time) bool { return !until.After(now) })
	maps.DeleteFunc(m.local, func(string, time.Time) bool { return len(m.local) > maxMarks*9/10 })
}
