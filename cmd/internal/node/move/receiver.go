package move

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"path/filepath"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/terminal"
	"holon/modules/storage"
	"holon/transport/status"
)

// receiver applies the numbered messages of one move, each once and in their order, until the target has all it needs.
type receiver struct {
	p        *Params
	record   moves.Record
	progress *progress

	// mu is held while a message is applied.
	mu sync.Mutex
	// seq is the last message that was applied, and heard when.
	seq   int64
	heard time.Time
	// in is nil before the first page, and once the copy is whole.
	in *incoming
	// whole says that the record is on disk. closed is why no further message is applied.
	whole  bool
	closed error
	// started says that a module without files was started for this move. It does not change after close.
	started bool
}

// apply handles a message. An error ends the move. life is the node's: a start must not end with the call that asks for it.
func (r *receiver) apply(life context.Context, m admin.MoveMessage) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed != nil || m.Seq <= r.seq || r.whole {
		return r.closed
	}
	defer func() { r.heard = time.Now() }()
	if m.Seq != r.seq+1 {
		r.closed = status.New(status.Malformed, "", "message %d of the move has come after message %d", m.Seq, r.seq)
	} else if r.closed = r.p.Modules.Steady(); r.closed == nil {
		r.seq, r.closed = m.Seq, r.write(life, m)
	}
	return r.closed
}

func (r *receiver) write(life context.Context, m admin.MoveMessage) error {
	r.progress.reach(admin.MoveCopying)
	switch {
	case r.record.Kind == moves.Copy:
		if err := r.writePages(m); err != nil {
			return err
		}
	case r.record.Kind == moves.NoFiles && m.Kind == admin.MessageLast:
		r.started = true
		if err := start(life, r.p, r.record.Module); err != nil {
			return refuse("mend the cause, and move again", "node %s could not start %s: %s", r.p.Node.Name, r.record.Module, inWords(err))
		}
	}
	if m.Kind != admin.MessageLast {
		return nil
	}
	r.progress.log("last")
	if err := r.p.Book.Whole(r.record); err != nil {
		return errors.Join(err, r.p.Book.Drop(r.record.ID)) // the source hears no "whole", and so gives nothing
	}
	r.whole = true
	r.progress.reach(admin.MoveCopyComplete)
	r.progress.log("whole")
	r.closeFile()
	return nil
}

func (r *receiver) writePages(m admin.MoveMessage) error {
	first := r.in == nil
	if first {
		file, err := r.p.Book.Receive(r.record.Module)
		if err != nil {
			return err
		}
		r.in = &incoming{file: file, minFree: r.p.MinFree}
	}
	if err := r.in.write(m); err != nil {
		return err
	}
	r.progress.update(func(move *admin.Move) {
		move.CopiedBytes, move.RemainingBytes = move.CopiedBytes+int64(len(m.Data)), m.RemainingBytes
	})
	if first {
		r.progress.log("receiving")
	}
	return nil
}

// state returns whether the copy is whole, whether any message has come, and for how long none has.
func (r *receiver) state() (whole, begun bool, silent time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.whole, r.seq > 0, time.Since(r.heard)
}

// close refuses all further messages with why, and removes the copy, unless that is whole. It reports whether it has closed.
func (r *receiver) close(why error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.whole {
		return false
	}
	if r.closed == nil {
		r.closed = why
	}
	r.closeFile()
	return true
}

func (r *receiver) closeFile() {
	if r.in == nil {
		return
	}
	if err := r.in.file.Close(); err != nil {
		r.progress.logger.Warn("the copy of a module was not closed; the next start removes what is left", "err", err)
	}
	r.in = nil
}

// start starts a module that has come. A backup that begins meanwhile waits for it.
func start(ctx context.Context, p *Params, module string) error {
	if release, ok := p.HoldBackups(); ok { // one that runs has chosen its stores
		defer release()
	}
	return p.Modules.Start(ctx, module)
}

// syncEvery is how many bytes the target writes between two syncs. A larger sync would delay the commits of the modules that it runs.
const syncEvery = 4 << 20

// incoming is the copy that a target writes. No database has it open.
type incoming struct {
	file    *moves.Incoming
	minFree int64
	// size is how far the file has been written, and unsynced how many bytes since the last sync.
	size, unsynced int64
}

// write applies the pages of a message. After the last one the file is whole and on disk.
func (in *incoming) write(m admin.MoveMessage) error {
	if err := checkPages(m); err != nil {
		return err
	}
	pageSize := int64(m.PageSize)
	total := int64(m.PageCount) * pageSize
	if err := checkRoom(filepath.Dir(in.file.Name()), total-in.size, in.minFree); err != nil {
		return err
	}
	for from, to := 0, 1; from < len(m.PageNumbers); from, to = to, to+1 {
		for to < len(m.PageNumbers) && m.PageNumbers[to] == m.PageNumbers[to-1]+1 {
			to++
		}
		run, at := m.Data[from*m.PageSize:to*m.PageSize], int64(m.PageNumbers[from]-1)*pageSize
		if _, err := in.file.WriteAt(run, at); err != nil {
			return err
		}
		in.size = max(in.size, at+int64(len(run)))
	}
	in.unsynced += int64(len(m.Data))
	switch {
	case m.Kind == admin.MessageLast:
		return errors.Join(in.file.Truncate(total), in.file.Sync())
	case m.Kind == admin.MessageSync || in.unsynced >= syncEvery:
		in.unsynced = 0
		return in.file.Sync()
	}
	return nil
}

// checkPages refuses a message whose parts do not fit together.
func checkPages(m admin.MoveMessage) error {
	valid := m.PageSize >= 512 && m.PageSize <= 1<<16 && bits.OnesCount(uint(m.PageSize)) == 1 && m.PageCount > 0 && len(m.Data) == len(m.PageNumbers)*m.PageSize
	for _, n := range m.PageNumbers {
		valid = valid && n >= 1 && n <= m.PageCount
	}
	if !valid {
		return status.New(status.Malformed, "", "%d bytes are not %d pages of a file with %d pages of %d bytes", len(m.Data), len(m.PageNumbers), m.PageCount, m.PageSize)
	}
	return nil
}

// room returns how many bytes the disk of dir has free beside minFree.
func room(dir string, minFree int64) (int64, error) {
	free, err := storage.Free(dir)
	return max(free-minFree, 0), err
}

func checkRoom(dir string, need, minFree int64) error {
	has, err := room(dir, minFree)
	if err == nil && need > has {
		err = fmt.Errorf("%w: the copy needs %s more, and %s is free beside data.min_free (%s)", errNoRoom, terminal.FormatBytes(need), terminal.FormatBytes(has), terminal.FormatBytes(minFree))
	}
	return err
}

var errNoRoom = errors.New("the disk is too full")
