// Package wal finds out which pages of an SQLite database each commit writes, by reading the database's journal (write-ahead log).
//
// The writer of the database reports the start and the end of each transaction to a [Tail]. The tail then reads the new commits with a
// [Reader], and adds their page numbers to the [PageSet] of each follower.
//
// The package is holon's machinery, behind sqlite.Follower.
package wal

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// Tail finds out which pages each commit changes, by reading SQLite's write-ahead log after every transaction. It adds the page
// numbers to each registered PageSet. If no set is registered, it does not read the log. A checkpoint cannot hide a commit from Tail,
// because only a later write overwrites the log.
type Tail struct {
	// lock is a mutex, made of a channel so that waiting for it can be cancelled. A send locks it. It guards the unexported fields.
	// The database's writer needs the lock for each commit, so holding the lock blocks commits.
	lock chan struct{}
	// writing is set while the writer has a transaction open. No other program can commit during that time.
	writing bool
	// ended is set once the database is closing, and the journal has been read for the last time.
	ended   bool
	sets    []*PageSet
	journal *os.File
	reader  Reader

	// Writes counts the writes in the open transaction, and HasProbe is set if a health check is among them. Only the writer's
	// goroutine uses these fields, so they need no lock.
	Writes   int
	HasProbe bool
}

// NewTail returns a Tail that has no PageSet to update yet.
func NewTail() *Tail { return &Tail{lock: make(chan struct{}, 1)} }

// Lock waits for a running commit, and blocks further commits until Unlock.
func (t *Tail) Lock() { t.lock <- struct{}{} }

// Unlock lets commits continue.
func (t *Tail) Unlock() { <-t.lock }

// LockContext is like Lock, but returns ctx's error if ctx ends first.
func (t *Tail) LockContext(ctx context.Context) error {
	select {
	case t.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TransactionBegan must be called when the writer has begun a transaction. It reads the commits that other programs have added to the
// journal since the writer's last transaction.
func (t *Tail) TransactionBegan() {
	t.Lock()
	defer t.Unlock()
	t.readCommits(false)
	t.writing, t.Writes, t.HasProbe = true, 0, false
}

// EndTransaction ends a write transaction by calling commitOrRollback under the lock. It then adds the pages that the commit has
// changed to every registered PageSet.
func (t *Tail) EndTransaction(commitOrRollback func() error) error {
	t.Lock()
	defer t.Unlock()
	err := commitOrRollback()
	t.reader.TransactionEnded(err != nil)
	t.readCommits(t.HasProbe && t.Writes == 1)
	t.writing = false
	return err
}

// readCommits adds the pages of new commits to every registered PageSet. onlyHealthCheck is true if only a health check has written.
// Such data does not matter, so the sets then do not update the time of their oldest change.
func (t *Tail) readCommits(onlyHealthCheck bool) {
	if len(t.sets) == 0 {
		return
	}
	restarted, err := t.reader.Read(func(numbers []uint32, pages uint32) {
		for _, set := range t.sets {
			set.add(numbers, pages, !onlyHealthCheck)
		}
	})
	if err != nil || restarted && !t.writing { // commits may have been missed, so any page may have changed
		for _, set := range t.sets {
			set.MarkAllPagesChanged()
		}
	}
}

// HasUnreadCommit reports whether another program has committed since the writer's last transaction. After ReadFinalCommits it returns
// false. The caller holds the lock.
func (t *Tail) HasUnreadCommit() bool {
	if t.writing || t.ended {
		return false
	}
	ahead, found := t.reader, false
	restarted, _ := ahead.Read(func([]uint32, uint32) { found = true }) // the writer will hit the same error, and handles it
	return found || restarted
}

// AddPageSet registers set to receive the page numbers of all later commits. It also adds the pages of the commits that are already in
// the write-ahead log. The caller holds the lock, and must call RemovePageSet even after an error.
func (t *Tail) AddPageSet(set *PageSet, journalPath string, pageSize int) (err error) {
	if t.journal == nil {
		// Closing any descriptor of a file releases SQLite's locks on that file. SQLite holds no locks on the write-ahead log, so this
		// package may open and close it.
		if t.journal, err = os.Open(journalPath); err != nil {
			return fmt.Errorf("open the journal: %w", err)
		}
	}
	all := NewReader(t.journal, pageSize)
	_, err = all.Read(func(numbers []uint32, pages uint32) { set.add(numbers, pages, true) })
	if len(t.sets) == 0 {
		all.commitFailed = t.reader.commitFailed
		t.reader = all
	}
	t.sets = append(t.sets, set)
	return err
}

// RemovePageSet unregisters set, and closes the journal if no set is left. The caller holds the lock.
func (t *Tail) RemovePageSet(set *PageSet) {
	t.sets = slices.DeleteFunc(t.sets, func(other *PageSet) bool { return other == set })
	if len(t.sets) == 0 && t.journal != nil {
		_ = t.journal.Close() // the file was only read
		t.journal, t.reader = nil, Reader{commitFailed: t.reader.commitFailed}
	}
}

// ReadFinalCommits reads the journal for the last time, after the writer's last transaction. The caller holds the lock.
func (t *Tail) ReadFinalCommits() {
	t.readCommits(false)
	t.ended = true
}
