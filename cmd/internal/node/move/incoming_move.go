package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/transport/status"
	"holon/transport/wake"
)

// incomingMove is one move, at its target. Its receiver gets the pages, and run does all that follows from the source's decision.
type incomingMove struct {
	params        *Params
	record        moves.Record
	progress      *progress
	receiver      *receiver
	releaseModule func()

	// nodeCtx ends with the node. undecided ends with it too, and when the first verdict is its cause.
	nodeCtx, undecidedCtx context.Context
	decide                context.CancelCauseFunc
	// done is closed when run returns. taken and startError may be read then.
	done       chan struct{}
	tookOver   bool
	startError string
}

// The verdicts on a move. Any other error is one for a copy that is not whole.
var (
	errHandedOver      = errors.New("the source has handed the module over")
	errAbortedBySource = errors.New("the source has aborted the move")
	errStoreReplaced   = errors.New("another store of the module has replaced the store that was moving")
)

func newIncomingMove(nodeCtx context.Context, p *Params, r moves.Record, bytes int64, release func()) *incomingMove {
	a := &incomingMove{params: p, record: r, releaseModule: release, nodeCtx: nodeCtx, done: make(chan struct{})}
	a.undecidedCtx, a.decide = context.WithCancelCause(nodeCtx)
	m, isComplete := statusFromRecord(r, admin.MoveCopyComplete), r.State == moves.StateCopyComplete
	if !isComplete {
		m.Step, m.RemainingBytes = admin.MoveExpected, bytes
	}
	a.progress = p.Tracker.track(m)
	a.receiver = &receiver{params: p, record: r, progress: a.progress, isComplete: isComplete, lastMessageAt: time.Now()}
	if !isComplete {
		a.progress.auditStep("expect")
	}
	return a
}

// handleMessage handles a message of the source.
func (in *incomingMove) handleMessage(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
	switch m.Kind {
	case admin.MessagePages, admin.MessageSync, admin.MessageLast:
		err := in.receiver.apply(in.nodeCtx, m)
		if err != nil {
			in.decide(err)
		}
		return admin.MoveAck{}, err
	case admin.MessageCancel:
		in.decide(errAbortedBySource)
		in.waitForEnd(ctx)
		return admin.MoveAck{}, nil
	case admin.MessageHandOver:
		if isComplete, _, _ := in.receiver.state(); !isComplete {
			return admin.MoveAck{}, noSuchMoveError(in.params.Node.Name, m.Module)
		}
		in.decide(errHandedOver)
		return in.confirmHandOver(ctx)
	default:
		return admin.MoveAck{}, status.New(status.Malformed, "", "unknown kind of move message %.32q", m.Kind)
	}
}

// waitForEnd waits for the end of the move, but not so long that the caller gives up. It reports whether the move has ended.
func (in *incomingMove) waitForEnd(ctx context.Context) bool {
	select {
	case <-in.done:
		return true
	case <-ctx.Done():
	case <-time.After(in.params.Timing.CallTimeout / 2):
	}
	return false
}

// confirmHandOver is the answer to "given".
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
		return admin.MoveAck{}, refusalError(m.Hint, "%s", m.Error)
	default:
		return admin.MoveAck{Starting: true}, nil
	}
}

// endIfAbandoned ends this move for a new one, if it is dead. The new move's offer shows that its source leads no other.
func (in *incomingMove) endIfAbandoned(ctx context.Context, dryRun bool) error {
	if in.progress.snapshot().Step.Ended() {
		return nil
	}
	isComplete, hasBegun, _ := in.receiver.state()
	if isComplete || hasBegun {
		in.pollDecision(ctx)
	} else if reason := errors.New("another move of the module was requested before this one began"); !dryRun && in.receiver.closeIfPartial(reason) {
		in.decide(reason)
	}
	if in.undecidedCtx.Err() != nil && in.waitForEnd(ctx) {
		return nil
	}
	r := in.record
	if isComplete {
		return refusalError(forceHint(r.Module, r.To, r.From), "node %s has a complete copy of %s from an earlier move, and waits for node %s to report whether it has handed the module over", r.To, r.Module, r.From)
	}
	return refusalError("try again when that has ended", "node %s is receiving %s from node %s", r.To, r.Module, r.From)
}

func (in *incomingMove) run() {
	defer close(in.done)
	for in.undecidedCtx.Err() == nil {
		_ = wake.Sleep(in.undecidedCtx, in.params.Timing.PollInterval)
		// The source begins a moment after the target was told to expect it.
		if isComplete, hasBegun, silentFor := in.receiver.state(); silentFor >= in.params.Timing.PollInterval && (isComplete || hasBegun) || silentFor >= in.params.Timing.CallTimeout {
			in.pollDecision(in.undecidedCtx)
		}
	}
	decision := context.Cause(in.undecidedCtx)
	switch partial := in.receiver.closeIfPartial(noSuchMoveError(in.params.Node.Name, in.record.Module)); {
	case partial, errors.Is(decision, errOverridden):
		in.abort(decision, nil)
	case errors.Is(decision, errHandedOver):
		in.takeOver()
	case errors.Is(decision, errAbortedBySource):
		in.abort(decision, in.params.Journal.DiscardCopy)
	case errors.Is(decision, errStoreReplaced):
		in.abort(decision, in.params.Journal.SetCopyAside)
	default: // the node stops, and its next start goes on
		in.removeIfOnlyPrepared()
	}
}

func (in *incomingMove) removeIfOnlyPrepared() {
	if placed, _ := in.params.Modules.State(in.record.Module); !placed {
		in.params.Modules.Remove(in.nodeCtx, in.record.Module)
	}
}

// pollDecision asks what has become of the move, and decides it if the answer allows.
func (in *incomingMove) pollDecision(ctx context.Context) {
	// Only an answer to a question from after the last message says anything of a whole copy.
	r := in.record
	isComplete, _, silentFor := in.receiver.state()
	reply, err := in.queryDecision(ctx)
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
		if (err == nil || silentFor >= in.params.Timing.SilenceTimeout) && in.receiver.closeIfPartial(reason) {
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
		in.progress.setWaiting(fmt.Sprintf("node %s has not reported whether it has handed over %s: %s", r.From, r.Module, reason), forceHint(r.Module, r.To, r.From))
	}
}

// queryDecision asks the source. If that cannot tell, the home of the module's file can: the source under a new name, or a later one.
func (in *incomingMove) queryDecision(ctx context.Context) (admin.MoveQueryReply, error) {
	r := in.record
	queryNode := func(node string) (admin.MoveQueryReply, error) {
		ctx, cancel := context.WithTimeout(ctx, in.params.Timing.CallTimeout)
		defer cancel()
		return in.params.Peers.Query(ctx, node, admin.MoveQuery{ID: r.ID, Module: r.Module})
	}
	reply, err := queryNode(r.From)
	if reply != (admin.MoveQueryReply{}) {
		return reply, nil
	}
	home, serves := in.params.Modules.FindOtherInstance(r.Module)
	if r.Kind == moves.KindNoFiles && err == nil { // the source has moved it elsewhere since
		return admin.MoveQueryReply{RunsModule: serves}, nil
	}
	if serves && home != r.From && r.Kind != moves.KindNoFiles {
		if reply, _ = queryNode(home); reply != (admin.MoveQueryReply{}) {
			return reply, nil
		}
	}
	return admin.MoveQueryReply{}, err
}

// anyNodeHasDecision reports whether a node can say what has become of the move.
func (in *incomingMove) anyNodeHasDecision(ctx context.Context) bool {
	reply, _ := in.queryDecision(ctx) // without one it is the zero value
	return reply != admin.MoveQueryReply{}
}

// takeOver makes this node the module's home. It keeps trying while that cannot be recorded.
func (in *incomingMove) takeOver() {
	p, r := in.params, in.record
	in.progress.setStep(admin.MoveStarting)
	in.progress.logStep("taking")
	placed, _ := p.Modules.State(r.Module)
	for {
		var err error
		if !placed {
			err = p.Modules.Prepare(in.nodeCtx, r.Module) // again after a restart of the node
		}
		if err == nil {
			err = p.Journal.TakeOver(r.ID)
		}
		if err == nil {
			break
		}
		if reply, _ := in.queryDecision(in.nodeCtx); reply.RunsModule { // by --force
			in.abort(errStoreReplaced, p.Journal.SetCopyAside)
			return
		}
		in.progress.setWaiting(fmt.Sprintf("node %s cannot take over %s: %s", p.Node.Name, r.Module, errorText(err)), "fix that on node "+p.Node.Name+"; the move then continues")
		if wake.Sleep(in.nodeCtx, p.Timing.PollInterval) != nil {
			in.removeIfOnlyPrepared()
			return
		}
	}
	in.progress.setStep(admin.MoveStarting)
	in.progress.auditStep("taken")
	o := outcome{step: admin.MoveDone, logStep: "started", home: p.Node.Name}
	if !placed {
		if err := startModule(in.nodeCtx, p, r.Module); in.nodeCtx.Err() != nil && err != nil {
			return // the next start of the node runs it
		} else if err != nil {
			in.startError = errorText(err)
			o = startFailedOutcome(r, in.startError)
		}
	}
	in.tookOver = true
	in.progress.end(o, in.releaseModule)
}

// abort ends a move that has not brought the module. dispose is for the record of a whole copy.
func (in *incomingMove) abort(reason error, dispose func(id string) error) {
	r, ctx := in.record, context.WithoutCancel(in.nodeCtx)
	if in.removeIfOnlyPrepared(); in.receiver.startedModule { // and not by the node's flags
		in.params.Modules.Remove(ctx, r.Module)
		in.params.Modules.AnnounceRemoval(ctx, r.Module)
	}
	if dispose != nil {
		reason = errors.Join(reason, dispose(r.ID))
	}
	in.progress.end(outcome{step: admin.MoveFailed, logStep: "dropped", home: r.From, err: reason}, in.releaseModule)
}
