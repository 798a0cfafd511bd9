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
	"holon/modules/runtime/db/disk"
	"holon/transport/status"
)

// pageReceiver receives the database of a module that is moving to this node. It applies the sender's numbered messages, each once and
// in order, until the copy is complete.
type pageReceiver struct {
	params   *Params
	record   moves.Record
	progress *moveProgress

	// mu guards the fields below. It is held for the whole time that a message is applied.
	mu sync.Mutex
	// lastSeq is the number of the last message that was applied, and lastMessageAt is when that was.
	lastSeq       int64
	lastMessageAt time.Time
	// pages writes the received database pages to a file. It is nil before the first page arrives, and after the file is closed.
	pages *pageWriter
	// isComplete is true once all data has arrived and that fact is recorded on disk. closeErr, if set, is returned for every further
	// message.
	isComplete bool
	closeErr   error
	// startedModule is true if this move has already started the module here, which happens only for a module without an SQLite file.
	// It does not change after discardIfIncomplete has returned.
	startedModule bool
}

// applyMessage processes one message from the node that sends the module, and ignores a duplicate. An error ends the move.
//
// It takes the node's context instead of the remote call's context. A message may start the module, and that start may outlast the
// call.
func (r *pageReceiver) applyMessage(nodeCtx context.Context, m admin.MoveMessage) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closeErr != nil || m.Seq <= r.lastSeq || r.isComplete {
		return r.closeErr
	}
	defer func() { r.lastMessageAt = time.Now() }()
	if m.Seq != r.lastSeq+1 {
		r.closeErr = status.New(status.Malformed, "", "message %d of the move has come after message %d", m.Seq, r.lastSeq)
	} else if r.closeErr = r.params.Modules.CheckReady(); r.closeErr == nil {
		r.lastSeq, r.closeErr = m.Seq, r.applyNextMessage(nodeCtx, m)
	}
	return r.closeErr
}

// applyNextMessage applies the message that is next in order. After the last message it records the copy as complete. The caller holds mu.
func (r *pageReceiver) applyNextMessage(nodeCtx context.Context, m admin.MoveMessage) error {
	r.progress.setStep(admin.MoveCopying)
	switch {
	case r.record.Kind == moves.KindCopy:
		if err := r.writePages(m); err != nil {
			return err
		}
	case r.record.Kind == moves.KindNoFiles && m.Kind == admin.MessageLast:
		r.startedModule = true
		if err := startModule(nodeCtx, r.params, r.record.Module); err != nil {
			return moveRefusedError("fix the cause, and move again", "node %s could not start %s: %s", r.params.Node.Name, r.record.Module, errorText(err))
		}
	}
	if m.Kind != admin.MessageLast {
		return nil
	}
	r.progress.logStep("last")
	if err := r.params.Journal.MarkCopyComplete(r.record); err != nil {
		return errors.Join(err, r.params.Journal.CancelMoveAndDeleteCopy(r.record.ID)) // the source gets this error, and so does not hand over
	}
	r.isComplete = true
	r.progress.setStep(admin.MoveCopyComplete)
	r.progress.logStep("whole")
	r.closeFile()
	return nil
}

func (r *pageReceiver) writePages(m admin.MoveMessage) error {
	first := r.pages == nil
	if first {
		file, err := r.params.Journal.CreateIncomingFile(r.record.Module)
		if err != nil {
			return err
		}
		r.pages = &pageWriter{file: file, minFreeBytes: r.params.MinFreeBytes}
	}
	if err := r.pages.write(m); err != nil {
		return err
	}
	r.progress.update(func(move *admin.Move) {
		move.CopiedBytes, move.RemainingBytes = move.CopiedBytes+int64(len(m.Data)), m.RemainingBytes
	})
	if first {
		r.progress.logStep("receiving")
	}
	return nil
}

// copyProgress reports whether the copy is complete, whether any message has arrived, and how long ago the last one did.
func (r *pageReceiver) copyProgress() (isComplete, hasBegun bool, silentFor time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isComplete, r.lastSeq > 0, time.Since(r.lastMessageAt)
}

// discardIfIncomplete deletes a partial copy of the database, and makes all further messages fail with the given error. If the copy is
// complete, it does nothing and returns false.
func (r *pageReceiver) discardIfIncomplete(reason error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isComplete {
		return false
	}
	if r.closeErr == nil {
		r.closeErr = reason
	}
	r.closeFile()
	return true
}

func (r *pageReceiver) closeFile() {
	if r.pages == nil {
		return
	}
	if err := r.pages.file.Close(); err != nil {
		r.progress.logger.Warn("the copy of a module was not closed; the next start removes what is left", "err", err)
	}
	r.pages = nil
}

// startModule starts a module that has moved to this node. A backup that begins meanwhile waits for the start.
func startModule(ctx context.Context, p *Params, module string) error {
	if release, ok := p.HoldBackups(); ok { // a backup that is running already has chosen its stores, and is not affected
		defer release()
	}
	return p.Modules.Start(ctx, module)
}

// syncEveryBytes is how many bytes of a received database are written between two fsyncs. A larger fsync would delay the commits of
// the node's other modules.
const syncEveryBytes = 4 << 20

// pageWriter writes the received pages into the target's copy of the SQLite file. No database connection has that file open.
type pageWriter struct {
	file         *moves.IncomingFile
	minFreeBytes int64
	// size is the highest offset written so far. unsyncedBytes counts the bytes written since the last sync.
	size, unsyncedBytes int64
}

// write writes the pages of a message, with one system call for each run of consecutive pages. After the last message the file is
// complete and synced.
func (w *pageWriter) write(m admin.MoveMessage) error {
	if err := validatePages(m); err != nil {
		return err
	}
	pageSize := int64(m.PageSize)
	total := int64(m.PageCount) * pageSize
	if err := checkFreeSpace(filepath.Dir(w.file.Name()), total-w.size, w.minFreeBytes); err != nil {
		return err
	}
	for from, to := 0, 1; from < len(m.PageNumbers); from, to = to, to+1 {
		for to < len(m.PageNumbers) && m.PageNumbers[to] == m.PageNumbers[to-1]+1 {
			to++
		}
		run, offset := m.Data[from*m.PageSize:to*m.PageSize], int64(m.PageNumbers[from]-1)*pageSize
		if _, err := w.file.WriteAt(run, offset); err != nil {
			return err
		}
		w.size = max(w.size, offset+int64(len(run)))
	}
	w.unsyncedBytes += int64(len(m.Data))
	switch {
	case m.Kind == admin.MessageLast:
		return errors.Join(w.file.Truncate(total), w.file.Sync())
	case m.Kind == admin.MessageSync || w.unsyncedBytes >= syncEveryBytes:
		w.unsyncedBytes = 0
		return w.file.Sync()
	}
	return nil
}

// validatePages returns an error if a message's page size, page numbers and data are inconsistent.
func validatePages(m admin.MoveMessage) error {
	valid := m.PageSize >= 512 && m.PageSize <= 1<<16 && bits.OnesCount(uint(m.PageSize)) == 1 && m.PageCount > 0 && len(m.Data) == len(m.PageNumbers)*m.PageSize
	for _, n := range m.PageNumbers {
		valid = valid && n >= 1 && n <= m.PageCount
	}
	if !valid {
		return status.New(status.Malformed, "", "%d bytes are not %d pages of a file with %d pages of %d bytes", len(m.Data), len(m.PageNumbers), m.PageCount, m.PageSize)
	}
	return nil
}

// usableDiskBytes returns how many bytes can be written to the disk of dir before only minFree bytes remain.
func usableDiskBytes(dir string, minFree int64) (int64, error) {
	free, err := disk.Free(dir)
	return max(free-minFree, 0), err
}

func checkFreeSpace(dir string, need, minFree int64) error {
	usable, err := usableDiskBytes(dir, minFree)
	if err == nil && need > usable {
		err = fmt.Errorf("%w: the copy needs %s more, and %s is free above data.min_free (%s)", errDiskTooFull, terminal.FormatBytes(need), terminal.FormatBytes(usable), terminal.FormatBytes(minFree))
	}
	return err
}

var errDiskTooFull = errors.New("the disk is too full")
