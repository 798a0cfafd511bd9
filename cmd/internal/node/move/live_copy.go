package move

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/terminal"
	"holon/modules/storage"
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	// holdAttempts is how often a move holds calls for a module whose running calls do not end.
	holdAttempts = 3
	// The hold begins when the pages that are left take about lastPagesTime to send. leastLeft and mostLeft bound that, in bytes.
	lastPagesTime       = 100 * time.Millisecond
	leastLeft, mostLeft = 256 << 10, 8 << 20
)

// pause moves a module that serves from a file: it copies until little is left, holds calls, and sends the rest.
type pause struct {
	*departure
	out *sender
	// follower is nil where the file stays in its data dir.
	follower *storage.Follower
	// sent is how many bytes the rounds have copied, in this time.
	sent int64
	took time.Duration
}

func (p *pause) run(ctx context.Context) (err error) {
	if p.record.Kind == moves.Copy {
		if p.follower, err = p.p.Modules.Store(p.record.Module).Follow(ctx, ""); err != nil {
			return err
		}
		defer func() { _ = p.follower.Close() }() // it has only read
	}
	for attempt := 1; ; attempt++ {
		releaseBackups, err := p.catchUp(ctx)
		if err != nil {
			return err
		}
		if attempt == 1 {
			p.progress.log("copied")
		}
		err = p.hold(ctx)
		releaseBackups()
		if err == nil || !p.heldSince.IsZero() || status.From(err).Reason != "module_busy" {
			return err
		}
		if attempt == holdAttempts {
			return refuse("move again when it has fewer slow calls", "%s (tried %d times)", inWords(err), attempt)
		}
		p.progress.log("retry", "why", inWords(err))
		p.progress.reach(admin.MoveCopying)
		_ = wake.Sleep(ctx, 2*p.p.Limits.Poll) // the calls that have waited get their turn
	}
}

// catchUp copies until little is left, the target has synced, and no backup runs. New backups wait until release is called.
func (p *pause) catchUp(ctx context.Context) (release func(), err error) {
	least, leastAt := int64(math.MaxInt64), time.Now()
	for {
		if err := errors.Join(context.Cause(ctx), p.p.Modules.Steady()); err != nil {
			return nil, err
		}
		synced, err := p.round(ctx)
		if err != nil {
			return nil, err
		}
		left := p.left()
		switch {
		case left > p.little() && left < least:
			least, leastAt = left, time.Now()
		case left > p.little() && time.Since(leastAt) > p.p.Limits.Converge:
			return nil, refuse("move again when it has less to do, or over a faster network",
				"module %s changes faster than it can be copied: %s were left at best in %s", p.record.Module, terminal.FormatBytes(least), p.p.Limits.Converge)
		case left <= p.little() && synced:
			if release, ok := p.p.HoldBackups(); ok {
				return release, nil
			}
			least = math.MaxInt64
			p.progress.wait(fmt.Sprintf("node %s is taking a backup", p.p.Node.Name), "wait: the move goes on when the backup has ended")
			_ = wake.Sleep(ctx, p.p.Limits.Poll/5)
		}
	}
}

// round sends one batch. The target syncs it if the hold may follow.
func (p *pause) round(ctx context.Context) (synced bool, err error) {
	began := time.Now()
	if p.follower != nil {
		if _, err := p.out.readChanges(ctx, p.follower); err != nil {
			return false, err
		}
	}
	// A rest of some batches is sent first, unless the module writes as fast as they go.
	kind, n := admin.MessagePages, int64(len(p.out.next.Data))
	if left := p.left(); left <= leastLeft || left <= p.little() && p.out.next.Seq%(2*mostLeft/batchSize) == 0 {
		kind = admin.MessageSync
	}
	err = p.out.send(ctx, kind)
	p.sent, p.took = p.sent+n, p.took+time.Since(began)
	return kind == admin.MessageSync, err
}

func (p *pause) left() (bytes int64) {
	if p.follower != nil {
		bytes, _ = p.follower.Pending()
	}
	return bytes
}

// little is how many bytes may be left when the hold begins.
func (p *pause) little() int64 {
	return min(max(int64(float64(p.sent)*float64(lastPagesTime)/float64(p.took+1)), leastLeft), mostLeft)
}

// stoppedError says that a move was given up, and its module did not start again.
type stoppedError struct{ why, start error }

func (e *stoppedError) Error() string {
	return fmt.Sprintf("%s; the module did not start again, and stays stopped: %s", inWords(e.why), inWords(e.start))
}

// hold stops the module and gives it away. After an error the module serves here again.
func (p *pause) hold(ctx context.Context) (err error) {
	module := p.record.Module
	p.progress.reach(admin.MoveHolding)
	p.progress.log("hold")
	since, err := p.p.Modules.Hold(ctx, module)
	if err != nil {
		return err
	}
	p.heldSince = since
	p.progress.log("held")
	if err = p.sendLast(); err == nil {
		err = p.give()
	}
	if err == nil || errors.Is(err, moves.ErrUndecided) {
		return err
	}
	// Also on a node that stops: it answers the calls that wait.
	failure := p.p.Modules.Start(context.WithoutCancel(ctx), module)
	if p.notePause(); failure != nil {
		return &stoppedError{why: err, start: failure}
	}
	return err
}

// sendLast sends what the closed store has left. A stop of the node does not end it, because going on is as quick as going back.
func (p *pause) sendLast() error {
	limit := p.p.Limits.Last
	ctx, cancel := context.WithTimeoutCause(p.cancellable, limit,
		refuse("check that node and the network, and move again", "node %s did not confirm the last pages within %s", p.record.To, limit))
	defer cancel()
	for p.follower != nil {
		last, err := p.out.readChanges(ctx, p.follower)
		if err != nil {
			return errors.Join(context.Cause(ctx), err)
		}
		if last {
			break
		}
		if err := p.out.send(ctx, admin.MessagePages); err != nil {
			return err
		}
	}
	return p.out.send(ctx, admin.MessageLast)
}
