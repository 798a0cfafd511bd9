package storage

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// tail tells the followers of a file which pages its commits write. The journal starts over only with a write, so reading it after each
// transaction misses nothing, whoever moves it into the file. Without followers it reads nothing.
type tail struct {
	// turn is held, as a token, during a commit, and by whoever needs a moment without one. It guards the other fields.
	turn chan struct{}
	// writing says that the writer has a transaction, so that no other program can commit.
	writing   bool
	ended     bool
	followers []*Follower
	journal   *os.File
	frames    frames

	// The writer counts the members of its transaction, and notes whether the probe of Check is one. It needs no turn for that.
	members int
	probed  bool
}

func newTail() *tail { return &tail{turn: make(chan struct{}, 1)} }

func (t *tail) lock()   { t.turn <- struct{}{} }
func (t *tail) unlock() { <-t.turn }

func (t *tail) lockWithin(ctx context.Context) error {
	select {
	case t.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// begun is called when the writer has begun a transaction. What it finds in the journal, another program has written.
func (t *tail) begun() {
	t.lock()
	defer t.unlock()
	t.read(false)
	t.writing, t.members, t.probed = true, 0, false
}

// finish runs the writer's commit or rollback.
func (t *tail) finish(end func() error) error {
	t.lock()
	defer t.unlock()
	err := end()
	t.frames.ended(err != nil)
	t.read(t.probed && t.members == 1)
	t.writing = false
	return err
}

// read notes the new commits. Those of a probe hold nothing that anybody would miss.
func (t *tail) read(probe bool) {
	if len(t.followers) == 0 {
		return
	}
	startedOver, err := t.frames.read(func(numbers []uint32, pages uint32) {
		for _, f := range t.followers {
			f.changed.add(numbers, pages, !probe)
		}
	})
	if err != nil || startedOver && !t.writing { // what is not known may have changed
		for _, f := range t.followers {
			f.changed.addAll()
		}
	}
}

// behind reports whether another program has written since the writer's last transaction. The caller has the turn.
func (t *tail) behind() bool {
	if t.writing {
		return false
	}
	ahead, found := t.frames, false
	startedOver, _ := ahead.read(func([]uint32, uint32) { found = true }) // the writer meets an error too, and deals with it
	return found || startedOver
}

// add gives a follower the pages of all commits in the journal, and of each later one. The caller has the turn.
func (t *tail) add(f *Follower) (err error) {
	if t.journal == nil {
		// Unlike the database and its index, the journal has no locks that closing it would release.
		if t.journal, err = os.Open(journalOf(f.file.path)); err != nil {
			return fmt.Errorf("open the journal: %w", err)
		}
	}
	all := newFrames(t.journal, f.pageSize)
	_, err = all.read(func(numbers []uint32, pages uint32) { f.changed.add(numbers, pages, true) })
	if len(t.followers) == 0 {
		all.doubtful = t.frames.doubtful
		t.frames = all
	}
	t.followers = append(t.followers, f)
	return err
}

func (t *tail) remove(f *Follower) {
	t.lock()
	defer t.unlock()
	t.followers = slices.DeleteFunc(t.followers, func(other *Follower) bool { return other == f })
	if len(t.followers) == 0 && t.journal != nil {
		_ = t.journal.Close() // it was only read
		t.journal, t.frames = nil, frames{doubtful: t.frames.doubtful}
	}
}

// end is called after the writer's last transaction. It has the followers keep their last pages while checkpoint moves the journal.
func (t *tail) end(ctx context.Context, checkpoint func(context.Context)) {
	t.lock()
	t.read(false)
	t.ended = true
	followers := slices.Clone(t.followers)
	t.unlock()
	for _, f := range followers {
		f.awaited.Store(true)
	}
	for _, f := range followers {
		f.reading.Lock()
		defer f.reading.Unlock()
		f.keepLast(context.WithoutCancel(ctx))
	}
	checkpoint(ctx)
	for _, f := range followers {
		f.closed = stampOf(f.file.path)
	}
}
