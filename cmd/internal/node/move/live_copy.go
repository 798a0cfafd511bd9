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
	// maxHoldAttempts is how often a move holds calls for a module whose running calls do not end.
	maxHoldAttempts = 3
	// The hold begins when the pages that are left take about finalCopyDuration to send. minFinalBytes and maxFinalBytes bound that, in bytes.
	finalCopyDuration            = 100 * time.Millisecond
	minFinalBytes, maxFinalBytes = 256 << 10, 8 << 20
)

// liveCopy moves a module that serves from a file: it copies until little is left, holds calls, and sends the rest.
type liveCopy struct {
	*outgoingMove
	sender *sender
	// follower is nil where the file stays in its data dir.
	follower *storage.Follower
	// sentBytes is how many bytes the rounds have copied, in this time.
	sentBytes    int64
	sendDuration time.Duration
}

func (c *liveCopy) run(ctx context.Context) (err error) {
	if c.record.Kind == moves.KindCopy {
		if c.follower, err = c.params.Modules.Store(c.record.Module).Follow(ctx, ""); err != nil {
			return err
		}
		defer func() { _ = c.follower.Close() }() // it has only read
	}
	for attempt := 1; ; attempt++ {
		releaseBackups, err := c.catchUp(ctx)
		if err != nil {
			return err
		}
		if attempt == 1 {
			c.progress.logStep("copied")
		}
		err = c.holdAndHandOver(ctx)
		releaseBackups()
		if err == nil || !c.heldSince.IsZero() || status.From(err).Reason != "module_busy" {
			return err
		}
		if attempt == maxHoldAttempts {
			return refusalError("move again when the module has fewer slow calls", "%s (tried %d times)", errorText(err), attempt)
		}
		c.progress.logStep("retry", "why", errorText(err))
		c.progress.setStep(admin.MoveCopying)
		_ = wake.Sleep(ctx, 2*c.params.Timing.PollInterval) // the calls that have waited get their turn
	}
}

// catchUp copies until little is left, the target has synced, and no backup runs. New backups wait until release is called.
func (c *liveCopy) catchUp(ctx context.Context) (release func(), err error) {
	minRemaining, minRemainingAt := int64(math.MaxInt64), time.Now()
	for {
		if err := errors.Join(context.Cause(ctx), c.params.Modules.CheckReady()); err != nil {
			return nil, err
		}
		synced, err := c.sendBatch(ctx)
		if err != nil {
			return nil, err
		}
		remaining := c.remainingBytes()
		switch {
		case remaining > c.holdThreshold() && remaining < minRemaining:
			minRemaining, minRemainingAt = remaining, time.Now()
		case remaining > c.holdThreshold() && time.Since(minRemainingAt) > c.params.Timing.CatchUpTimeout:
			return nil, refusalError("move again when the module has fewer writes, or over a faster network",
				"module %s changes faster than it can be copied: the uncopied data never fell below %s within %s", c.record.Module, terminal.FormatBytes(minRemaining), c.params.Timing.CatchUpTimeout)
		case remaining <= c.holdThreshold() && synced:
			if release, ok := c.params.HoldBackups(); ok {
				return release, nil
			}
			minRemaining = math.MaxInt64
			c.progress.setWaiting(fmt.Sprintf("node %s is taking a backup", c.params.Node.Name), "wait: the move continues when the backup has ended")
			_ = wake.Sleep(ctx, c.params.Timing.PollInterval/5)
		}
	}
}

// sendBatch sends one batch. The target syncs it if the hold may follow.
func (c *liveCopy) sendBatch(ctx context.Context) (synced bool, err error) {
	startedAt := time.Now()
	if c.follower != nil {
		if _, err := c.sender.readChanges(ctx, c.follower); err != nil {
			return false, err
		}
	}
	// A rest of some batches is sent first, unless the module writes as fast as they go.
	kind, n := admin.MessagePages, int64(len(c.sender.next.Data))
	if remaining := c.remainingBytes(); remaining <= minFinalBytes || remaining <= c.holdThreshold() && c.sender.next.Seq%(2*maxFinalBytes/batchBytes) == 0 {
		kind = admin.MessageSync
	}
	err = c.sender.send(ctx, kind)
	c.sentBytes, c.sendDuration = c.sentBytes+n, c.sendDuration+time.Since(startedAt)
	return kind == admin.MessageSync, err
}

func (c *liveCopy) remainingBytes() (bytes int64) {
	if c.follower != nil {
		bytes, _ = c.follower.Pending()
	}
	return bytes
}

// holdThreshold is how many bytes may be left when the hold begins.
func (c *liveCopy) holdThreshold() int64 {
	return min(max(int64(float64(c.sentBytes)*float64(finalCopyDuration)/float64(c.sendDuration+1)), minFinalBytes), maxFinalBytes)
}

// restartFailedError says that a move was given up, and its module did not start again.
type restartFailedError struct{ moveErr, startErr error }

func (e *restartFailedError) Error() string {
	return fmt.Sprintf("%s; the module did not start again, and stays stopped: %s", errorText(e.moveErr), errorText(e.startErr))
}

// holdAndHandOver stops the module and gives it away. After an error the module serves here again.
func (c *liveCopy) holdAndHandOver(ctx context.Context) (err error) {
	module := c.record.Module
	c.progress.setStep(admin.MoveHolding)
	c.progress.logStep("hold")
	since, err := c.params.Modules.Hold(ctx, module)
	if err != nil {
		return err
	}
	c.heldSince = since
	c.progress.logStep("held")
	if err = c.sendLastPages(); err == nil {
		err = c.handOver()
	}
	if err == nil || errors.Is(err, moves.ErrHandOverUncertain) {
		return err
	}
	// Also on a node that stops: it answers the calls that wait.
	startErr := c.params.Modules.Start(context.WithoutCancel(ctx), module)
	if c.recordPause(); startErr != nil {
		return &restartFailedError{moveErr: err, startErr: startErr}
	}
	return err
}

// sendLastPages sends what the closed store has left. A stop of the node does not end it, because going on is as quick as going back.
func (c *liveCopy) sendLastPages() error {
	limit := c.params.Timing.LastPagesTimeout
	ctx, cancel := context.WithTimeoutCause(c.cancelCtx, limit,
		refusalError("check that node and the network, and move again", "node %s did not confirm the last pages within %s", c.record.To, limit))
	defer cancel()
	for c.follower != nil {
		last, err := c.sender.readChanges(ctx, c.follower)
		if err != nil {
			return errors.Join(context.Cause(ctx), err)
		}
		if last {
			break
		}
		if err := c.sender.send(ctx, admin.MessagePages); err != nil {
			return err
		}
	}
	return c.sender.send(ctx, admin.MessageLast)
}
