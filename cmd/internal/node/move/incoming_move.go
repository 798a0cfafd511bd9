package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// incomingMove is the receiving side of a module's move between nodes. It first receives a copy of the module's database. It then
// waits until the source node gives the module up or aborts the move.
type incomingMove struct {
	params        *Params
	record        moves.Record
	progress      *moveProgress
	receiver      *pageReceiver
	releaseModule func()

	// nodeCtx ends when the node stops. undecidedCtx also ends as soon as the outcome of the move is known. The function decide
	// cancels undecidedCtx, with an error that states the outcome.
	nodeCtx, undecidedCtx context.Context
	decide                context.CancelCauseFunc
	// done is closed when the move's goroutine returns. Other goroutines may read the fields tookOver and startError only after that.
	done       chan struct{}
	tookOver   bool
	startError string
}

// These errors are the outcomes of a move to this node, and are passed to incomingMove.decide. Once the database copy is complete,
// only they and errOverridden can end the move. Before that, any error ends it.
var (
	errHandedOver      = errors.New("the source has handed the module over")
	errAbortedBySource = errors.New("the source has aborted the move")
	errStoreReplaced   = errors.New("another store of the module has replaced the store that was moving")
)

func newIncomingMove(nodeCtx context.Context, p *Params, r moves.Record, bytes int64, release func()) *incomingMove {
	in := &incomingMove{params: p, record: r, releaseModule: release, nodeCtx: nodeCtx, done: make(chan struct{})}
	in.undecidedCtx, in.decide = context.WithCancelCause(nodeCtx)
	m, isComplete := statusFromRecord(r, admin.MoveCopyComplete), r.State == moves.StateCopyComplete
	if !isComplete {
		m.Step, m.RemainingBytes = admin.MoveExpected, bytes
	}
	in.progress = p.Tracker.track(m)
	in.receiver = &pageReceiver{params: p, record: r, progress: in.progress, isComplete: isComplete, lastMessageAt: time.Now()}
	if !isComplete {
		in.progress.logAndAuditStep("expect")
	}
	return in
}

// handleMessage handles one message from the node that sends the module. The message carries database pages, cancels the move, or says
// that this node now owns the module.
func (in *incomingMove) handleMessage(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
	switch m.Kind {
	case admin.MessagePages, admin.MessageSync, admin.MessageLast:
		err := in.receiver.applyMessage(in.nodeCtx, m)
		if err != nil {
			in.decide(err)
		}
		return admin.MoveAck{}, err
	case admin.MessageCancel:
		in.decide(errAbortedBySource)
		in.waitForEnd(ctx)
		return admin.MoveAck{}, nil
	case admin.MessageHandOver:
		if isComplete, _, _ := in.receiver.copyProgress(); !isComplete {
			return admin.MoveAck{}, noSuchMoveError(in.params.Node.Name, m.Module)
		}
		in.decide(errHandedOver)
		return in.confirmHandOver(ctx)
	default:
		return admin.MoveAck{}, status.New(status.Malformed, "", "unknown kind of move message %.32q", m.Kind)
	}
}

// waitForEnd waits for the move's goroutine to return, and reports whether it has. It waits at most half of the call timeout, so that
// the remote caller gets a reply in time.
func (in *incomingMove) waitForEnd(ctx context.Context) bool {
	select {
	case <-in.done:
		return true
	case <-ctx.Done():
	case <-time.After(in.params.Timing.CallTimeout / 2):
	}
	return false
}

// confirmHandOver builds the reply to the message in which the source node gives the module up. If the module is still starting here,
// the reply has Starting set, and the source node repeats its message.
func (in *incomingMove) confirmHandOver(ctx context.Context) (admin.MoveAck, error) {
	ended, m := in.waitForEnd(ctx), in.progress.snapshot()
	switch {
	case ended && in.tookOver:
		return admin.MoveAck{StartError: in.startError}, nil
	case ended && m.Step.Ended():
		return admin.MoveAck{}, noSuchMoveError(in.params.Node.Name, m.Module)
	case ended:
		return admin.MoveAck{}, status.New(status.Unavailable, "node_not_ready", "node %s is stopping", in.params.Node.Name)
	case m.Error != "":
		return admin.MoveAck{}, moveRefusedError(m.Hint, "%s", m.Error)
	default:
		return admin.MoveAck{Starting: true}, nil
	}
}

// endIfAbandoned ends this move if the sending node has given up on it, so that a new move of the module can begin. It returns an
// error if this move is still active.
//
// A move that has received no message yet counts as abandoned, because the sending node would not request a second move otherwise. A
// dry run leaves such a move alone.
func (in *incomingMove) endIfAbandoned(ctx context.Context, dryRun bool) error {
	if in.progress.snapshot().Step.Ended() {
		return nil
	}
	isComplete, hasBegun, _ := in.receiver.copyProgress()
	if isComplete || hasBegun {
		in.pollSourceDecision(ctx)
	} else if reason := errors.New("another move of the module was requested before this one began"); !dryRun && in.receiver.discardIfIncomplete(reason) {
		in.decide(reason)
	}
	if in.undecidedCtx.Err() != nil && in.waitForEnd(ctx) {
		return nil
	}
	r := in.record
	if isComplete {
		return moveRefusedError(unreachableNodeHint(r.Module, r.To, r.From), "node %s has a complete copy of %s from an earlier move, and waits for node %s to report whether it has handed the module over", r.To, r.Module, r.From)
	}
	return moveRefusedError("try again when that has ended", "node %s is receiving %s from node %s", r.To, r.Module, r.From)
}

// run waits until the source node hands the module over or aborts the move. It then starts the module or discards the copy. If the
// source node falls silent, run polls it.
func (in *incomingMove) run() {
	defer close(in.done)
	for in.undecidedCtx.Err() == nil {
		_ = wake.Sleep(in.undecidedCtx, in.params.Timing.PollInterval)
		// Poll the source node if it has been silent for too long. Allow more time for the first message, because the source begins
		// sending a moment after this node has accepted the move.
		if isComplete, hasBegun, silentFor := in.receiver.copyProgress(); silentFor >= in.params.Timing.PollInterval && (isComplete || hasBegun) || silentFor >= in.params.Timing.CallTimeout {
			in.pollSourceDecision(in.undecidedCtx)
		}
	}
	decision := context.Cause(in.undecidedCtx)
	switch partial := in.receiver.discardIfIncomplete(noSuchMoveError(in.params.Node.Name, in.record.Module)); {
	case partial, errors.Is(decision, errOverridden):
		in.abort(decision, nil)
	case errors.Is(decision, errHandedOver):
		in.takeOverModule()
	case errors.Is(decision, errAbortedBySource):
		in.abort(decision, in.params.Journal.CancelMoveAndDeleteCopy)
	case errors.Is(decision, errStoreReplaced):
		in.abort(decision, in.params.Journal.CancelMoveAndKeepCopy)
	default: // the node is stopping, and its next start resumes the move
		in.discardPreparedModule()
	}
}

// discardPreparedModule discards the module that Modules.Prepare constructed for this move. It does nothing if the module already
// belongs to this node.
func (in *incomingMove) discardPreparedModule() {
	if placed, _ := in.params.Modules.State(in.record.Module); !placed {
		in.params.Modules.Remove(in.nodeCtx, in.record.Module)
	}
}

// pollSourceDecision checks once whether the sending node has given the module up or aborted the move. If so, it records that outcome,
// which wakes the move's goroutine.
func (in *incomingMove) pollSourceDecision(ctx context.Context) {
	// Check whether the copy is complete before sending the query, not afterwards. Otherwise an outdated reply could decide the fate
	// of a copy that was completed in the meantime.
	r := in.record
	isComplete, _, silentFor := in.receiver.copyProgress()
	reply, err := in.queryMoveState(ctx)
	switch {
	case ctx.Err() != nil:
	case reply.Pending && isComplete:
		in.progress.setStep(admin.MoveCopyComplete)
	case reply.Pending:
	case !isComplete:
		reason := errAbortedBySource
		if err != nil {
			reason = fmt.Errorf("node %s has been silent for %s: %s", r.From, in.params.Timing.SilenceTimeout, callFailureText(err))
		}
		if (err == nil || silentFor >= in.params.Timing.SilenceTimeout) && in.receiver.discardIfIncomplete(reason) {
			in.decide(reason)
		}
	case reply.HandedOver:
		in.decide(errHandedOver)
	case reply.RunsModule && (reply.StoreID == r.StoreID || r.Kind != moves.KindCopy):
		in.decide(errAbortedBySource)
	case reply.RunsModule:
		in.decide(errStoreReplaced)
	default:
		reason := "it has neither a record of the move nor the module"
		if err != nil {
			reason = callFailureText(err)
		}
		in.progress.reportBlocked(fmt.Sprintf("node %s has not reported whether it has handed over %s: %s", r.From, r.Module, reason), unreachableNodeHint(r.Module, r.To, r.From))
	}
}

// queryMoveState gets the state of the move from the node that sends the module.
//
// If that node has no information, it queries the node that now runs the module on SQLite, if any. That may be the sender under a new
// name, or a node to which the module has moved since.
func (in *incomingMove) queryMoveState(ctx context.Context) (admin.MoveOutcomeReply, error) {
	r := in.record
	queryNode := func(node string) (admin.MoveOutcomeReply, error) {
		ctx, cancel := context.WithTimeout(ctx, in.params.Timing.CallTimeout)
		defer cancel()
		return in.params.Peers.Query(ctx, node, admin.MoveOutcomeRequest{ID: r.ID, Module: r.Module})
	}
	reply, err := queryNode(r.From)
	if reply != (admin.MoveOutcomeReply{}) {
		return reply, nil
	}
	home, serves := in.params.Modules.FindOtherInstance(r.Module)
	if r.Kind == moves.KindNoFiles && err == nil { // the source no longer has the module, so it has moved it elsewhere
		return admin.MoveOutcomeReply{RunsModule: serves}, nil
	}
	if serves && home != r.From && r.Kind != moves.KindNoFiles {
		if reply, _ = queryNode(home); reply != (admin.MoveOutcomeReply{}) {
			return reply, nil
		}
	}
	return admin.MoveOutcomeReply{}, err
}

// isKnownToAnyPeer reports whether the source or another node returns any information about the move.
func (in *incomingMove) isKnownToAnyPeer(ctx context.Context) bool {
	reply, _ := in.queryMoveState(ctx) // after an error, reply is the zero value
	return reply != admin.MoveOutcomeReply{}
}

// takeOverModule records that this node runs the module, and starts it. If that cannot be recorded, for example on a full disk, it retries
// until the node stops.
func (in *incomingMove) takeOverModule() {
	p, r := in.params, in.record
	in.progress.setStep(admin.MoveStarting)
	in.progress.logStep("taking")
	placed, _ := p.Modules.State(r.Module)
	for {
		var err error
		if !placed {
			err = p.Modules.Prepare(in.nodeCtx, r.Module) // needed if the node has restarted since PrepareMove
		}
		if err == nil {
			err = p.Journal.TakeOver(r.ID)
		}
		if err == nil {
			break
		}
		if reply, _ := in.queryMoveState(in.nodeCtx); reply.RunsModule { // an operator has started the module elsewhere with --force
			in.abort(errStoreReplaced, p.Journal.CancelMoveAndKeepCopy)
			return
		}
		in.progress.reportBlocked(fmt.Sprintf("node %s cannot take over %s: %s", p.Node.Name, r.Module, errorText(err)), "fix that on node "+p.Node.Name+"; the move then continues")
		if wake.Sleep(in.nodeCtx, p.Timing.PollInterval) != nil {
			in.discardPreparedModule()
			return
		}
	}
	in.progress.setStep(admin.MoveStarting)
	in.progress.logAndAuditStep("taken")
	o := moveOutcome{step: admin.MoveDone, logStep: "started", home: p.Node.Name}
	if !placed {
		if err := startModule(in.nodeCtx, p, r.Module); in.nodeCtx.Err() != nil && err != nil {
			return // the node is stopping, and its next start runs the module
		} else if err != nil {
			in.startError = errorText(err)
			o = startFailedOutcome(r, in.startError)
		}
	}
	in.tookOver = true
	in.progress.end(o, in.releaseModule)
}

// abort ends the move without running the module on this node. The optional callback dispose gets the move's ID. It must delete the
// received database or set it aside, and record the end of the move on disk.
func (in *incomingMove) abort(reason error, dispose func(id string) error) {
	r, ctx := in.record, context.WithoutCancel(in.nodeCtx)
	if in.discardPreparedModule(); in.receiver.startedModule { // a module that the node's flags started keeps running
		in.params.Modules.Remove(ctx, r.Module)
		in.params.Modules.AnnounceRemoval(ctx, r.Module)
	}
	if dispose != nil {
		reason = errors.Join(reason, dispose(r.ID))
	}
	in.progress.end(moveOutcome{step: admin.MoveFailed, logStep: "dropped", home: r.From, err: reason}, in.releaseModule)
}
