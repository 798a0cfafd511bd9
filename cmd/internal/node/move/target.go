package move

import (
	"context"
	"errors"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
	"holon/transport/trust"
)

// Target follows the moves of modules to its node, between Start and Stop.
type Target struct {
	params  *Params
	workers *workers[incomingMove]
}

// NewTarget returns a target that Start starts.
func NewTarget(p *Params) *Target {
	return &Target{params: p, workers: newWorkers[incomingMove](p.Node.Name)}
}

// Start allows moves, and goes on with those that have left a whole copy.
func (t *Target) Start(ctx context.Context) error {
	records, err := t.params.Journal.Records()
	if err != nil {
		return err
	}
	t.workers.start(ctx)
	for _, r := range records.Unfinished() {
		if r.State != moves.StateCopyComplete {
			continue
		}
		release, err := t.params.ReserveModule(r.Module, "receiving")
		if err == nil {
			err = t.launch(r, 0, release)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Stop removes partial copies, and cancels the start of a module that is under way. Whole copies stay for the next start.
func (t *Target) Stop() { t.workers.stop() }

// Expect checks an offer. Unless it is a dry run, the target then accepts the messages of that move from its source.
func (t *Target) Expect(ctx context.Context, e admin.MoveExpectation) (out admin.MovePlan, err error) {
	p, o := t.params, e.Offer
	if err := t.workers.enter(); err != nil {
		return out, err
	}
	defer t.workers.leave()
	if a := t.workers.latest(o.Module); a != nil {
		if err := a.endIfAbandoned(ctx, e.ID == ""); err != nil {
			return out, err
		}
	}
	release, err := reserveAndPrepare(ctx, p, o.Module)
	if err != nil {
		return out, err
	}
	if out, err = planMove(ctx, p, o); err == nil {
		_, err = measureCallMS(ctx, p, o.From)
	}
	if out.ID = e.ID; err == nil && e.ID != "" {
		r := moves.Record{ID: e.ID, Module: o.Module, From: o.From, To: p.Node.Name, Kind: moves.Kind(out.Kind)}
		if r.Kind != moves.KindNoFiles {
			r.StoreID = o.StoreID
		}
		if err = t.launch(r, o.Bytes, release); err == nil {
			return out, nil
		}
	}
	p.Modules.Remove(ctx, o.Module)
	release()
	return out, toStatusError(p.Node.Name, err)
}

// reserveAndPrepare reserves and wires a module that is to come to this node.
func reserveAndPrepare(ctx context.Context, p *Params, module string) (release func(), err error) {
	if err := errors.Join(p.Modules.CanMove(module), p.Modules.CheckReady()); err != nil {
		return nil, toStatusError(p.Node.Name, err)
	}
	if release, err = p.ReserveModule(module, "receiving"); err != nil {
		return nil, err
	}
	if placed, _ := p.Modules.State(module); placed {
		err = refusalError("choose another node", "node %s has module %s already", p.Node.Name, module)
	} else if err = p.Modules.Prepare(ctx, module); err == nil {
		return release, nil
	}
	release()
	return nil, toStatusError(p.Node.Name, err)
}

func (t *Target) launch(r moves.Record, bytes int64, release func()) error {
	if err := t.workers.enter(); err != nil {
		return err
	}
	a := newIncomingMove(t.workers.nodeCtx, t.params, r, bytes, release)
	t.workers.spawn(r.Module, a, func() {
		if a.run(); !a.tookOver || a.startError != "" {
			return
		}
		// Removing a large file takes time, so it comes after the pause.
		if err := t.params.Journal.RemoveOldCopy(r.Module); err != nil {
			t.params.Tracker.log.Warn("an old copy of a module was not removed; the next start tries again", "module", r.Module, "err", err)
		}
	})
	return nil
}

// Receive handles a message of a source. peer is the node that has sent it, as far as that is proved.
func (t *Target) Receive(ctx context.Context, peer *trust.Peer, m admin.MoveMessage) (admin.MoveAck, error) {
	if err := t.workers.enter(); err != nil {
		return admin.MoveAck{}, err
	}
	defer t.workers.leave()
	a := t.workers.latest(m.Module)
	if a == nil || a.record.ID != m.ID {
		return t.replyFromJournal(m)
	}
	// A source that has given the module and restarted may have a certificate without it.
	isDecision := m.Kind == admin.MessageHandOver || m.Kind == admin.MessageCancel
	if !peer.Is(a.record.From) || !isDecision && !peer.Runs(m.Module) {
		a.progress.logger.Warn("a message of a move was refused: it is not from the source", telemetry.AuditKey, "refusal", "node", peer.Node)
		return admin.MoveAck{}, status.New(status.PermissionDenied, "caller_unproved", "only node %s may send this move, with a certificate that names %s", a.record.From, m.Module)
	}
	if a.record.Kind == moves.KindNoFiles && m.Kind == admin.MessageLast {
		return t.receiveInBackground(ctx, a, m)
	}
	ack, err := a.handleMessage(ctx, m)
	return ack, toStatusError(t.params.Node.Name, err)
}

// receiveInBackground is for a message that starts a module, which may take longer than a call.
func (t *Target) receiveInBackground(ctx context.Context, a *incomingMove, m admin.MoveMessage) (admin.MoveAck, error) {
	if err := t.workers.enter(); err != nil {
		return admin.MoveAck{}, err
	}
	result := make(chan error, 1)
	go func() {
		defer t.workers.leave()
		_, err := a.handleMessage(ctx, m)
		result <- err
	}()
	select {
	case err := <-result:
		return admin.MoveAck{}, toStatusError(t.params.Node.Name, err)
	case <-time.After(t.params.Timing.CallTimeout / 2):
		return admin.MoveAck{Starting: true}, nil
	}
}

// replyFromJournal answers a message of a move that is over.
func (t *Target) replyFromJournal(m admin.MoveMessage) (ack admin.MoveAck, err error) {
	records, err := t.params.Journal.Records()
	if err != nil {
		return ack, toStatusError(t.params.Node.Name, err)
	}
	if m.Kind != admin.MessageHandOver || !records.TookOver(m.ID) {
		return ack, noSuchMoveError(t.params.Node.Name, m.Module)
	}
	if placed, running := t.params.Modules.State(m.Module); placed && !running {
		ack.StartError = "the module is stopped; holon health shows why"
	}
	return ack, nil
}

func noSuchMoveError(node, module string) error {
	return status.New(status.NotFound, "no_such_move", "node %s does not know this move of %s: it has restarted or aborted the move", node, module).
		With(status.DetailHint, "move again")
}
