package move

import (
	"context"
	"fmt"
	"time"

	"holon/cmd/internal/admin"
	"holon/modules/storage"
	"holon/transport/wake"
)

// batchSize is how many bytes of pages one message has. One message is under way at a time, which bounds the memory of both nodes. The
// connection sends other calls between its frames.
const batchSize = 1 << 20

// sender sends the numbered messages of one move.
type sender struct {
	peers    admin.MovePeers
	progress *progress
	limits   Limits
	to       string
	// next is the message that is being filled.
	next admin.MoveMessage
}

func newSender(p *Params, progress *progress) *sender {
	m := progress.get()
	return &sender{peers: p.Peers, progress: progress, limits: p.Limits, to: m.To, next: admin.MoveMessage{ID: m.ID, Module: m.Module, Seq: 1}}
}

func (s *sender) add(number uint32, page []byte) {
	s.next.PageNumbers, s.next.Data = append(s.next.PageNumbers, number), append(s.next.Data, page...)
}

// readChanges fills the next message from a follower, and reports whether the store is closed and has no more pages.
func (s *sender) readChanges(ctx context.Context, f *storage.Follower) (last bool, err error) {
	err = storage.ReadChanges(ctx, []*storage.Follower{f}, batchSize, func(all []storage.Changes) error {
		c := all[0]
		s.next.PageSize, s.next.PageCount, last = c.PageSize, c.Pages, c.Closed != ""
		return c.Each(func(number uint32, page []byte) error { s.add(number, page); return nil })
	})
	s.next.RemainingBytes, _ = f.Pending()
	return last, err
}

// send sends the next message, and repeats it while the target cannot be reached. The target skips one that it has had.
func (s *sender) send(ctx context.Context, kind admin.MoveMessageKind) error {
	s.next.Kind = kind
	var lostSince time.Time
	for {
		began := time.Now()
		call, cancel := context.WithTimeout(ctx, s.limits.Call)
		ack, err := s.peers.Send(call, s.to, s.next)
		cancel()
		if err == nil && !lostSince.IsZero() {
			s.progress.reach(s.progress.get().Step)
		}
		switch {
		case err == nil && ack.Starting:
			lostSince = time.Time{}
			continue
		case err == nil:
			s.sent()
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !unreachable(err):
			return err
		case lostSince.IsZero():
			lostSince = began
		}
		next := "start node " + s.to + ", or mend the network, and move again"
		if time.Since(lostSince) >= s.limits.Unreachable {
			return refuse(next, "node %s could not be reached for %s: %s", s.to, s.limits.Unreachable, silence(err))
		}
		s.progress.wait(fmt.Sprintf("node %s cannot be reached: %s", s.to, silence(err)), next)
		_ = wake.Sleep(ctx, s.limits.Poll/10)
	}
}

func (s *sender) sent() {
	n, first := int64(len(s.next.Data)), false
	s.progress.update(func(m *admin.Move) {
		first = m.CopiedBytes == 0 && n > 0
		m.CopiedBytes, m.RemainingBytes = m.CopiedBytes+n, s.next.RemainingBytes
	})
	if first {
		s.progress.log("copying")
	}
	s.next.Seq++
	s.next.PageNumbers, s.next.Data = s.next.PageNumbers[:0], s.next.Data[:0]
}

// sendClosed copies the file of a module that is stopped. It holds the module's lock meanwhile.
func (s *sender) sendClosed(ctx context.Context, dataDir string) error {
	return storage.CutStopped(ctx, dataDir, []string{s.next.Module}, func(_ []*storage.DB, cut *storage.Cut) error {
		return cut.Snapshots[0].Read(ctx, func(ctx context.Context, db storage.DBTX) error {
			m := &s.next
			if err := db.QueryRowContext(ctx, "SELECT page_size, page_count FROM pragma_page_size, pragma_page_count").Scan(&m.PageSize, &m.PageCount); err != nil {
				return err
			}
			for n := uint32(1); n <= m.PageCount; n++ {
				var page []byte
				if err := db.QueryRowContext(ctx, "SELECT data FROM sqlite_dbpage WHERE pgno = ?", n).Scan(&page); err != nil {
					return err
				}
				s.add(n, page)
				if m.RemainingBytes = int64(m.PageCount-n) * int64(m.PageSize); len(m.Data) >= batchSize || m.RemainingBytes == 0 {
					if err := s.send(ctx, admin.MessagePages); err != nil {
						return err
					}
				}
			}
			return nil
		})
	})
}
