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
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// maxHoldAttempts limits how often a move tries to stop the module. An attempt fails if the module's running calls do not finish
	// in time.
	maxHoldAttempts = 3
	// A move stops the module once the rest of its database can be sent in about finalCopyDuration. The corresponding number of bytes
	// is clamped to between minFinalBytes and maxFinalBytes.
	finalCopyDuration            = 100 * time.Millisecond
	minFinalBytes, maxFinalBytes = 256 << 10, 8 << 20
)

// runningModuleCopier moves a running module and its SQLite file to another node, with only a short pause. It copies database pages while the
// module serves, until few remain. Then it makes new calls wait, stops the module, and sends the remaining pages.
type runningModuleCopier struct {
	*outgoingMove
	sender *pageSender
	// follower reports the pages that have changed. It is nil if both nodes share the data dir, because nothing is copied then.
	follower *sqlite.Follower
	// sentBytes and sendDuration are totals over all batches so far. Together they give the speed of the copy.
	sentBytes    int64
	sendDuration time.Duration
}

// run copies the module's database to the target node, and hands the module over to that node. If slow calls keep the module from
// stopping, run lets it serve for a moment and tries again.
func (c *runningModuleCopier) run(ctx context.Context) (err error) {
	if c.record.Kind == moves.KindCopy {
		if c.follower, err = c.params.Modules.Store(c.record.Module).Follow(ctx, ""); err != nil {
			return err
		}
		defer func() { _ = c.follower.Close() }() // the follower has only read, so no data can be lost
	}
	for attempt := 1; ; attempt++ {
		releaseBackups, err := c.copyUntilNearlyDone(ctx)
		if err != nil {
			return err
		}
		if attempt == 1 {
			c.progress.logStep("copied")
		}
		err = c.stopModuleAndHandOver(ctx)
		releaseBackups()
		if err == nil || !c.heldSince.IsZero() || status.From(err).Reason != "module_busy" {
			return err
		}
		if attempt == maxHoldAttempts {
			return moveRefusedError("move again when the module has fewer slow calls", "%s (tried %d times)", errorText(err), attempt)
		}
		c.progress.logStep("retry", "why", errorText(err))
		c.progress.setStep(admin.MoveCopying)
		_ = wake.Sleep(ctx, 2*c.params.Timing.PollInterval) // let the module serve the calls that have waited
	}
}

// copyUntilNearlyDone copies database pages while the module keeps serving. It fails if the module writes faster than its pages can be
// copied. It succeeds when the module can be stopped for the final copy:
//   - Few pages remain.
//   - The target node has synced its file.
//   - No backup is running. New backups then wait until the caller calls release.
func (c *runningModuleCopier) copyUntilNearlyDone(ctx context.Context) (release func(), err error) {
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
		case remaining > c.maxBytesForFinalCopy() && remaining < minRemaining:
			minRemaining, minRemainingAt = remaining, time.Now()
		case remaining > c.maxBytesForFinalCopy() && time.Since(minRemainingAt) > c.params.Timing.CatchUpTimeout:
			return nil, moveRefusedError("move again when the module has fewer writes, or over a faster network",
				"module %s changes faster than it can be copied: the uncopied data never fell below %s within %s", c.record.Module, terminal.FormatBytes(minRemaining), c.params.Timing.CatchUpTimeout)
		case remaining <= c.maxBytesForFinalCopy() && synced:
			if release, ok := c.params.HoldBackups(); ok {
				return release, nil
			}
			minRemaining = math.MaxInt64
			c.progress.reportBlocked(fmt.Sprintf("node %s is taking a backup", c.params.Node.Name), "wait: the move continues when the backup has ended")
			_ = wake.Sleep(ctx, c.params.Timing.PollInterval/5)
		}
	}
}

// sendBatch sends one batch of database pages to the target node. When the copy is nearly finished, it also makes the target sync its
// file to disk, and returns synced = true.
func (c *runningModuleCopier) sendBatch(ctx context.Context) (synced bool, err error) {
	startedAt := time.Now()
	if c.follower != nil {
		if _, err := c.sender.readChanges(ctx, c.follower); err != nil {
			return false, err
		}
	}
	// Make the target node fsync its copy when at most minFinalBytes remain to be sent. With a module that writes as fast as pages are
	// sent, that may never happen. So also request an fsync with every 16th batch, once few enough bytes remain to stop the module.
	kind, n := admin.MessagePages, int64(len(c.sender.next.Data))
	if remaining := c.remainingBytes(); remaining <= minFinalBytes || remaining <= c.maxBytesForFinalCopy() && c.sender.next.Seq%(2*maxFinalBytes/batchBytes) == 0 {
		kind = admin.MessageSync
	}
	err = c.sender.send(ctx, kind)
	c.sentBytes, c.sendDuration = c.sentBytes+n, c.sendDuration+time.Since(startedAt)
	return kind == admin.MessageSync, err
}

func (c *runningModuleCopier) remainingBytes() (bytes int64) {
	if c.follower != nil {
		bytes, _ = c.follower.Pending()
	}
	return bytes
}

// maxBytesForFinalCopy returns the number of uncopied bytes at which the move may stop the module and send the rest. A faster copy gives
// a higher threshold.
func (c *runningModuleCopier) maxBytesForFinalCopy() int64 {
	return min(max(int64(float64(c.sentBytes)*float64(finalCopyDuration)/float64(c.sendDuration+1)), minFinalBytes), maxFinalBytes)
}

// restartFailedError means that a move was aborted, and that the module then failed to start again on the source.
type restartFailedError struct{ moveErr, startErr error }

func (e *restartFailedError) Error() string {
	return fmt.Sprintf("%s; the module did not start again, and stays stopped: %s", errorText(e.moveErr), errorText(e.startErr))
}

// stopModuleAndHandOver stops the module, sends the last database pages, and gives the module up to the target node.
//
// After an error it restarts the module here. The exception is moves.ErrHandOverUncertain, because the disk may then say that the
// target owns the module.
func (c *runningModuleCopier) stopModuleAndHandOver(ctx context.Context) (err error) {
	module := c.record.Module
	c.progress.setStep(admin.MoveHolding)
	c.progress.logStep("hold")
	since, err := c.params.Modules.PauseAndStop(ctx, module)
	if err != nil {
		return err
	}
	c.heldSince = since
	c.progress.logStep("held")
	if err = c.sendLastPages(); err == nil {
		err = c.handOverModule()
	}
	if err == nil || errors.Is(err, moves.ErrHandOverUncertain) {
		return err
	}
	// Start the module even if the node is stopping, so that the waiting calls are served.
	startErr := c.params.Modules.Start(context.WithoutCancel(ctx), module)
	if c.recordCallWaitTime(); startErr != nil {
		return &restartFailedError{moveErr: err, startErr: startErr}
	}
	return err
}

// sendLastPages sends the remaining database pages after the module has stopped. It continues even if the node is stopping, because
// finishing the move is as quick as undoing it.
func (c *runningModuleCopier) sendLastPages() error {
	limit := c.params.Timing.LastPagesTimeout
	ctx, cancel := context.WithTimeoutCause(c.cancelCtx, limit,
		moveRefusedError("check that node and the network, and move again", "node %s did not confirm the last pages within %s", c.record.To, limit))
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
