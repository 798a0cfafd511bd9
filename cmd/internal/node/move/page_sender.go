package move

import (
	"context"
	"fmt"
	"time"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/wake"
)

// batchBytes is how many bytes of pages one message carries. Only one message is in flight at a time, which bounds the memory of both
// nodes. The connection interleaves other calls with the message's frames.
const batchBytes = 1 << 20

// pageSender sends a module's database to the node that the module is moving to, in numbered messages.
type pageSender struct {
	params   *Params
	progress *moveProgress
	target   string
	// next collects the database pages for the next message to the target node.
	next admin.MoveMessage
}

func newPageSender(p *Params, progress *moveProgress) *pageSender {
	m := progress.snapshot()
	return &pageSender{params: p, progress: progress, target: m.To, next: admin.MoveMessage{ID: m.ID, Module: m.Module, Seq: 1}}
}

func (s *pageSender) addPage(number uint32, page []byte) {
	s.next.PageNumbers, s.next.Data = append(s.next.PageNumbers, number), append(s.next.Data, page...)
}

// readChanges fills the next message with changed pages. It returns last = true if the store is closed and no further pages remain.
func (s *pageSender) readChanges(ctx context.Context, f *sqlite.Follower) (last bool, err error) {
	err = sqlite.ReadChanges(ctx, []*sqlite.Follower{f}, batchBytes, func(all []sqlite.Changes) error {
		c := all[0]
		s.next.PageSize, s.next.PageCount, last = c.PageSize, c.Pages, c.Closed != ""
		return c.Each(func(number uint32, page []byte) error { s.addPage(number, page); return nil })
	})
	s.next.RemainingBytes, _ = f.Pending()
	return last, err
}

// send sends the message in s.next to the target node. It retries for up to UnreachableTimeout if the target is unreachable. It also
// retries while the target replies that it is starting the module. Retries are safe, because the target ignores duplicates.
func (s *pageSender) send(ctx context.Context, kind admin.MoveMessageKind) error {
	s.next.Kind = kind
	var unreachableSince time.Time
	for {
		startedAt := time.Now()
		call, cancel := context.WithTimeout(ctx, s.params.Timing.CallTimeout)
		ack, err := s.params.Peers.Send(call, s.target, s.next)
		cancel()
		if err == nil && !unreachableSince.IsZero() {
			s.progress.setStep(s.progress.snapshot().Step)
		}
		switch {
		case err == nil && ack.Starting:
			unreachableSince = time.Time{}
			continue
		case err == nil:
			s.recordAckAndResetMessage()
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !isUnreachable(err):
			return err
		case unreachableSince.IsZero():
			unreachableSince = startedAt
		}
		hint := "start node " + s.target + ", or repair the network, and move again"
		if time.Since(unreachableSince) >= s.params.Timing.UnreachableTimeout {
			return moveRefusedError(hint, "node %s could not be reached for %s: %s", s.target, s.params.Timing.UnreachableTimeout, callFailureText(err))
		}
		s.progress.reportBlocked(fmt.Sprintf("node %s cannot be reached: %s", s.target, callFailureText(err)), hint)
		_ = wake.Sleep(ctx, s.params.Timing.PollInterval/10)
	}
}

// recordAckAndResetMessage adds the acknowledged message to the move's progress, and resets the buffer for the next one.
func (s *pageSender) recordAckAndResetMessage() {
	n, first := int64(len(s.next.Data)), false
	s.progress.update(func(m *admin.Move) {
		first = m.CopiedBytes == 0 && n > 0
		m.CopiedBytes, m.RemainingBytes = m.CopiedBytes+n, s.next.RemainingBytes
	})
	if first {
		s.progress.logStep("copying")
	}
	s.next.Seq++
	s.next.PageNumbers, s.next.Data = s.next.PageNumbers[:0], s.next.Data[:0]
}

// sendStoppedModuleFile sends all pages of a stopped module's SQLite file. It holds the module's file lock meanwhile.
func (s *pageSender) sendStoppedModuleFile(ctx context.Context, dataDir string) error {
	return moduledb.CutStopped(ctx, dataDir, []string{s.next.Module}, func(_ []*moduledb.DB, cut *sqlite.Cut) error {
		return cut.Snapshots[0].Read(ctx, func(ctx context.Context, db sqlconn.DBTX) error {
			m := &s.next
			if err := db.QueryRowContext(ctx, "SELECT page_size, page_count FROM pragma_page_size, pragma_page_count").Scan(&m.PageSize, &m.PageCount); err != nil {
				return err
			}
			for n := uint32(1); n <= m.PageCount; n++ {
				var page []byte
				if err := db.QueryRowContext(ctx, "SELECT data FROM sqlite_dbpage WHERE pgno = ?", n).Scan(&page); err != nil {
					return err
				}
				s.addPage(n, page)
				if m.RemainingBytes = int64(m.PageCount-n) * int64(m.PageSize); len(m.Data) >= batchBytes || m.RemainingBytes == 0 {
					if err := s.send(ctx, admin.MessagePages); err != nil {
						return err
					}
				}
			}
			return nil
		})
	})
}
