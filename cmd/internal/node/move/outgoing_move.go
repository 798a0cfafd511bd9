package move

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

var (
	errCancelled  = errors.New("an operator has cancelled the move")
	errOverridden = errors.New("an operator has started the module on this node again")
)

// outgoingMove is the sending side of a module's move between nodes. It copies the module's data to the target node, gives the module
// up, and waits for the target's confirmation.
type outgoingMove struct {
	params        *Params
	plan          admin.MovePlan
	record        moves.Record
	progress      *moveProgress
	releaseModule func()

	// nodeCtx ends when the node stops or stopConfirming is called. cancelCtx ends when an operator cancels the move. Cancelling has
	// no effect once this node has given the module up.
	nodeCtx, cancelCtx     context.Context
	cancel, stopConfirming context.CancelCauseFunc
	// decided is closed once this node has given the module up or aborted the move. done is closed when the move's goroutine returns.
	decided, done chan struct{}
	// heldSince is when calls to the module began to wait for the move. It is zero until a running module has been stopped.
	heldSince time.Time
}

// newOutgoingMove creates the sending side of a move, and begins to track its progress. The record r may show that this node gave the
// module up before a restart. The move then only waits for the target node's confirmation.
func newOutgoingMove(nodeCtx context.Context, p *Params, plan admin.MovePlan, r moves.Record, release func()) *outgoingMove {
	out := &outgoingMove{params: p, plan: plan, record: r, releaseModule: release, decided: make(chan struct{}), done: make(chan struct{})}
	out.nodeCtx, out.stopConfirming = context.WithCancelCause(nodeCtx)
	out.cancelCtx, out.cancel = context.WithCancelCause(context.WithoutCancel(nodeCtx))
	m := statusFromRecord(r, admin.MoveHandedOver)
	if r.State == moves.StateHandedOver {
		close(out.decided)
	} else if m.Step = admin.MoveCopying; r.Kind == moves.KindCopy {
		m.RemainingBytes = plan.Bytes
	}
	out.progress = p.Tracker.track(m)
	return out
}

// isAbortable reports whether the move can still be aborted. That ends when this node gives the module up, or aborts the move.
func (out *outgoingMove) isAbortable() bool {
	select {
	case <-out.decided:
		return false
	default:
		return true
	}
}

func (out *outgoingMove) run() {
	defer close(out.done)
	defer out.stopConfirming(nil)
	defer out.cancel(nil)
	if out.isAbortable() {
		out.progress.logAndAuditStep("begin")
		err := out.copyAndHandOver()
		if errors.Is(err, moves.ErrHandOverUncertain) {
			out.progress.reportBlocked(err.Error(), "repair the disk, and restart node "+out.params.Node.Name)
			return
		}
		if err != nil {
			out.abort(err)
			return
		}
	}
	out.awaitConfirmation()
}

// copyAndHandOver copies the module's data to the target node, gives the module up to that node, and removes it here.
func (out *outgoingMove) copyAndHandOver() error {
	ctx, cancel := context.WithCancelCause(out.cancelCtx)
	defer cancel(nil)
	defer context.AfterFunc(out.nodeCtx, func() { cancel(context.Cause(out.nodeCtx)) })()
	sender := newPageSender(out.params, out.progress)
	if _, running := out.params.Modules.State(out.record.Module); running && out.record.Kind != moves.KindNoFiles {
		return (&runningModuleCopier{outgoingMove: out, sender: sender}).run(ctx)
	}
	// This move makes no calls wait. Either the module is already stopped, or it has no SQLite file and can run on both nodes for a
	// moment.
	if out.record.Kind != moves.KindNoFiles {
		if _, err := out.params.Modules.PauseAndStop(ctx, out.record.Module); err != nil { // a stopped module's store may still be open
			return err
		}
	}
	if out.record.Kind == moves.KindCopy {
		if err := sender.sendStoppedModuleFile(ctx, out.params.Node.DataDir); err != nil {
			return err
		}
	}
	if err := sender.send(ctx, admin.MessageLast); err != nil {
		return err
	}
	return out.handOverModule()
}

// handOverModule irrevocably gives the module up to the target node. It records that in the journal, and removes the module from this node.
// Call it only after the target has acknowledged all data.
func (out *outgoingMove) handOverModule() error {
	out.progress.logStep("sent")
	if err := context.Cause(out.cancelCtx); err != nil {
		return err
	}
	out.progress.logStep("giving")
	r, ctx := out.record, context.WithoutCancel(out.nodeCtx)
	if err := out.params.Journal.HandOver(r); err != nil {
		return err
	}
	out.progress.logAndAuditStep("given")
	out.progress.setStep(admin.MoveHandedOver)
	if r.Kind != moves.KindNoFiles {
		out.params.Modules.ReleaseOwnership(ctx, r.Module, r.To)
	}
	// Wake the waiters only now that this node has withdrawn its exclusive right to run the module. Otherwise this process could be
	// suspended while it still has that right, and the target node would start the module. When this process resumed, both nodes would
	// own the module, and one would exit.
	close(out.decided)
	out.params.Modules.Remove(ctx, r.Module)
	out.progress.logStep("released")
	return nil
}

// abort ends a move while the module still belongs to this node. The module continues as before, unless the move had stopped it and
// its restart failed.
func (out *outgoingMove) abort(reason error) {
	r, self := out.record, out.params.Node.Name
	// Notify the target of the abort, without retries. If the message is lost, the target finds out by polling this node.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(out.nodeCtx), out.params.Timing.PollInterval)
	defer cancel()
	_, _ = out.params.Peers.Send(ctx, r.To, admin.MoveMessage{ID: r.ID, Module: r.Module, Kind: admin.MessageCancel})

	o := moveOutcome{step: admin.MoveCancelled, logStep: "cancelled", home: self}
	if _, restartFailed := errors.AsType[*restartFailedError](reason); restartFailed {
		o.step, o.logStep, o.err, o.hint = admin.MoveFailed, "failed", reason, restartHint(r.Module, self)
	} else if !errors.Is(context.Cause(out.cancelCtx), errCancelled) {
		o.step, o.logStep, o.err = admin.MoveFailed, "failed", toStatusError(self, reason)
		o.hint = errorHint(o.err)
	}
	out.progress.end(o, out.releaseModule)
	close(out.decided)
}

// awaitConfirmation notifies the target node that the module is now its own, and retries until the target confirms. It also returns if
// some other node turns out to serve the module.
func (out *outgoingMove) awaitConfirmation() {
	r, startedAt := out.record, time.Now()
	if r.Kind == moves.KindCopy {
		out.progress.update(func(m *admin.Move) {
			m.KeptFile = filepath.Join(out.params.Node.DataDir, moves.MovedDir, store.FileOf(r.Module))
		})
	}
	// Notify the target node at least once, even if this node is stopping. Calls to the module are waiting until the target starts it.
	ctx, uncancelledCtx := context.WithoutCancel(out.nodeCtx), context.WithoutCancel(out.nodeCtx)
	for first := true; ctx.Err() == nil; ctx, first = out.nodeCtx, false {
		call, cancel := context.WithTimeout(ctx, out.params.Timing.CallTimeout)
		ack, err := out.params.Peers.Send(call, r.To, admin.MoveMessage{ID: r.ID, Module: r.Module, Kind: admin.MessageHandOver})
		cancel()
		out.recordCallWaitTime()
		if first || err == nil {
			// Announce that this node no longer has the module. The announcement also repeats that this node has given up its right to
			// run the module, in case the target node missed that.
			out.params.Modules.AnnounceRemoval(uncancelledCtx, r.Module)
		}
		// If another node serves the module, the move is over even without a confirmation. But a module without an SQLite file can run
		// on several nodes, so for such a module wait for SilenceTimeout first.
		home, serves := out.params.Modules.FindOtherInstance(r.Module)
		switch {
		case err == nil && ack.Starting:
			out.progress.setStep(admin.MoveHandedOver)
		case err == nil:
			out.finish(r.To, ack.StartError)
			return
		case serves && (r.Kind != moves.KindNoFiles || time.Since(startedAt) > out.params.Timing.SilenceTimeout):
			out.finish(home, "")
			return
		case ctx.Err() == nil:
			out.progress.reportBlocked(fmt.Sprintf("node %s has not confirmed that it has taken over %s: %s", r.To, r.Module, callFailureText(err)), out.missingConfirmationHint(err))
			_ = wake.Sleep(out.nodeCtx, out.params.Timing.PollInterval)
		}
	}
	if reason := context.Cause(out.nodeCtx); errors.Is(reason, errOverridden) {
		out.progress.end(moveOutcome{step: admin.MoveFailed, logStep: "failed", home: out.params.Node.Name, err: reason}, out.releaseModule)
	}
}

// missingConfirmationHint returns advice for the operator when the target node has not confirmed that it took over the module. err is the
// error of the call to the target.
func (out *outgoingMove) missingConfirmationHint(err error) string {
	r := out.record
	switch {
	case status.From(err).Reason == "no_such_move":
		return fmt.Sprintf("start node %s with the data dir that it had; if that is lost: holon move %s --to %s --force", r.To, r.Module, r.From)
	case !isUnreachable(err) && errorHint(err) != "":
		return errorHint(err)
	default:
		return unreachableNodeHint(r.Module, r.From, r.To)
	}
}

// finish ends the move once another node has taken over the module, and records that on disk. startError is the reason why the new
// node could not start the module, or "".
func (out *outgoingMove) finish(newNode, startError string) {
	r := out.record
	out.progress.logStep("confirmed")
	if err := out.params.Journal.MarkMoveConfirmed(r.ID); err != nil {
		out.progress.logger.Warn("the end of a move was not recorded, so the next start contacts the target again", "err", err)
	}
	o := moveOutcome{step: admin.MoveDone, logStep: "done", home: newNode}
	if startError != "" {
		o = startFailedOutcome(r, startError)
	}
	out.progress.end(o, out.releaseModule)
}

// recordCallWaitTime updates the move's status with how long calls have waited so far.
func (out *outgoingMove) recordCallWaitTime() {
	if !out.heldSince.IsZero() {
		out.progress.update(func(m *admin.Move) { m.PauseMS = milliseconds(time.Since(out.heldSince)) })
	}
}

// startFailedOutcome returns the outcome of a move whose target has taken the module over, but could not start it.
func startFailedOutcome(r moves.Record, reason string) moveOutcome {
	return moveOutcome{
		step: admin.MoveFailed, logStep: "failed", home: r.To, err: fmt.Errorf("node %s has taken over %s, but could not start it: %s", r.To, r.Module, reason),
		hint: restartHint(r.Module, r.To) + "; or move it back: holon move " + r.Module + " --to " + r.From,
	}
}

func restartHint(module, node string) string {
	return "fix the cause, then: holon restart " + module + " " + node
}
