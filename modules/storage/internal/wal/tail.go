// Package wal finds out which pages of an SQLite database each commit writes, by reading the database's journal (write-ahead log).
//
// The writer of the database reports the start and the end of each transaction to a [Tail]. The tail then reads the new commits with a
// [Reader], and adds their page numbers to the [PageSet] of each follower.
//
// The package is holon's machinery, behind storage.Follower.
package wal

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// Tail tells the followers of a file which pages its commits write. The journal starts over only with a write, so reading it after each
// transaction misses nothing, whoever moves it into the file. Without followers it reads nothing.
type Tail struct {
	// lock is held, as a token, during a commit, and by whoever needs a moment without one. It guards the other fields.
	lock chan struct{}
	// writing says that the writer has a transaction, so that no other program can commit.
	writing bool
	ended   bool
	sets    []*PageSet
	journal *os.File
	reader  Reader

	// The writer counts the members of its transaction, and notes whether the probe of Check is one. It needs no turn for that.
	Writes   int
	HasProbe bool
}

func NewTail() *Tail { return &Tail{lock: make(chan struct{}, 1)} }

func (t *Tail) Lock()   { t.lock <- struct{}{} }
func (t *Tail) Unlock() { <-t.lock }

func (t *Tail) LockContext(ctx context.Context) error {
	select {
	case t.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Began is called when the writer has begun a transaction. What it finds in the journal, another program has written.
func (t *Tail) Began() {
	t.Lock()
	defer t.Unlock()
	t.readCommits(false)
	t.writing, t.Writes, t.HasProbe = true, 0, false
}

// Finish runs the writer's commit or rollback.
func (t *Tail) Finish(end func() error) error {
	t.Lock()
	defer t.Unlock()
	err := end()
	t.reader.TransactionEnded(err != nil)
	t.readCommits(t.HasProbe && t.Writes == 1)
	t.writing = false
	return err
}

// readCommits notes the new commits. Those of a probe hold nothing that anybody would miss.
func (t *Tail) readCommits(onlyProbe bool) {
	if len(t.sets) == 0 {
		return
	}
	restarted, err := t.reader.Read(func(numbers []uint32, pages uint32) {
		for _, set := range t.sets {
			set.add(numbers, pages, !onlyProbe)
		}
	})
	if err != nil || restarted && !t.writing { // what is not known may have changed
		for _, set := range t.sets {
			set.AddAll()
		}
	}
}

// HasUnreadCommit reports whether another program has written since the writer's last transaction. The caller has the turn.
func (t *Tail) HasUnreadCommit() bool {
	if t.writing || t.ended {
		return false
	}
	ahead, found := t.reader, false
	restarted, _ := ahead.Read(func([]uint32, uint32) { found = true }) // the writer meets an error too, and deals with it
	return found || restarted
}

// Add gives a follower the pages of all commits in the journal, and of each later one. The caller has the turn.
func (t *Tail) Add(set *PageSet, journalPath string, pageSize int) (err error) {
	if t.journal == nil {
		// Unlike the database and its index, the journal has no locks that closing it would release.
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

func (t *Tail) Remove(set *PageSet) {
	t.sets = slices.DeleteFunc(t.sets, func(other *PageSet) bool { return other == set })
	if len(t.sets) == 0 && t.journal != nil {
		_ = t.journal.Close() // it was only read
		t.journal, t.reader = nil, Reader{commitFailed: t.reader.commitFailed}
	}
}

// End reads the journal for the last time, after the writer's last transaction. The caller holds the lock.
func (t *Tail) End() {
	t.readCommits(false)
	t.ended = true
}
