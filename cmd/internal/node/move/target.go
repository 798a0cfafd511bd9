package move

import (
	"context"
	"errors"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

// Target runs the moves of modules to this node. It accepts moves between Start and Stop.
type Target struct {
	params *Params
	runner *moveRunner[incomingMove]
}

// NewTarget returns a Target that is not started yet.
func NewTarget(p *Params) *Target {
	return &Target{params: p, runner: newMoveRunner[incomingMove](p.Node.Name)}
}

// Start allows modules to move to this node. It resumes the moves whose database copy was complete before a restart.
func (t *Target) Start(ctx context.Context) error {
	records, err := t.params.Journal.Records()
	if err != nil {
		return err
	}
	t.runner.start(ctx)
	for _, r := range records.InState(moves.StateCopyComplete) {
		release, err := t.params.ReserveModule(r.Module, "receiving")
		if err == nil {
			err = t.launchMove(r, 0, release)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Stop interrupts all moves to this node, also those whose module is already starting. It deletes partial copies of databases, and keeps
// complete copies for the node's next start.
func (t *Target) Stop() { t.runner.stop() }

// PrepareMove checks whether this node can receive a module, and returns the plan of the move. From then on, this node accepts that
// move's messages. A request without an ID is a dry run, and only returns the plan.
func (t *Target) PrepareMove(ctx context.Context, req admin.PrepareMoveRequest) (plan admin.MovePlan, err error) {
	p, offer := t.params, req.Offer
	if err := t.runner.beginWork(); err != nil {
		return plan, err
	}
	defer t.runner.endWork()
	if incoming := t.runner.latestMove(offer.Module); incoming != nil {
		if err := incoming.endIfAbandoned(ctx, req.ID == ""); err != nil {
			return plan, err
		}
	}
	release, err := reserveAndPrepareModule(ctx, p, offer.Module)
	if err != nil {
		return plan, err
	}
	if plan, err = planMove(ctx, p, offer, req.Accept); err == nil {
		_, err = measureCallLatencyMS(ctx, p, offer.From)
	}
	if plan.ID = req.ID; err == nil && req.ID != "" {
		r := moves.Record{ID: req.ID, Module: offer.Module, From: offer.From, To: p.Node.Name, Kind: moves.Kind(plan.Kind)}
		if r.Kind != moves.KindNoFiles {
			r.StoreID = offer.StoreID
		}
		if err = t.launchMove(r, offer.Bytes, release); err == nil {
			return plan, nil
		}
	}
	p.Modules.Remove(ctx, offer.Module)
	release()
	return plan, toStatusError(p.Node.Name, err)
}

// reserveAndPrepareModule constructs a module that is about to move to this node. It also blocks restarts and other moves of the module,
// until the caller calls release.
func reserveAndPrepareModule(ctx context.Context, p *Params, module string) (release func(), err error) {
	if err := errors.Join(p.Modules.CanMove(module), p.Modules.CheckReady()); err != nil {
		return nil, toStatusError(p.Node.Name, err)
	}
	if release, err = p.ReserveModule(module, "receiving"); err != nil {
		return nil, err
	}
	if placed, _ := p.Modules.State(module); placed {
		err = moveRefusedError("choose another node", "node %s has module %s already", p.Node.Name, module)
	} else if err = p.Modules.Prepare(ctx, module); err == nil {
		return release, nil
	}
	release()
	return nil, toStatusError(p.Node.Name, err)
}

// launchMove runs an incoming move in a new goroutine. If launchMove returns nil, the move calls release at its end. Otherwise the
// caller must call release.
func (t *Target) launchMove(r moves.Record, bytes int64, release func()) error {
	if err := t.runner.beginWork(); err != nil {
		return err
	}
	incoming := newIncomingMove(t.runner.nodeCtx, t.params, r, bytes, release)
	t.runner.spawnMove(r.Module, incoming, func() {
		if incoming.run(); !incoming.tookOver || incoming.startError != "" {
			return
		}
		// The module may have left a copy here when it moved away. Deleting a large file takes time, so that is done only after the
		// module has started.
		if err := t.params.Journal.RemoveOldCopy(r.Module); err != nil {
			t.params.Tracker.log.Warn("an old copy of a module was not removed; the next start tries again", "module", r.Module, "err", err)
		}
	})
	return nil
}

// ReceiveMessage handles a message from the source of a move. peer is the sender's authenticated identity.
func (t *Target) ReceiveMessage(ctx context.Context, peer *trust.Peer, m admin.MoveMessage) (admin.MoveAck, error) {
	if err := t.runner.beginWork(); err != nil {
		return admin.MoveAck{}, err
	}
	defer t.runner.endWork()
	incoming := t.runner.latestMove(m.Module)
	if incoming == nil || incoming.record.ID != m.ID {
		return t.replyFromSavedRecords(m)
	}
	// The sender's certificate must list the module, except for the message that completes or cancels the move. A sender that
	// restarted after giving the module up may have a new certificate without the module.
	isDecision := m.Kind == admin.MessageHandOver || m.Kind == admin.MessageCancel
	if !peer.Is(incoming.record.From) || !isDecision && !peer.Runs(m.Module) {
		incoming.progress.logger.Warn("a message of a move was refused: it is not from the source", telemetry.AuditKey, "refusal", "node", peer.Node)
		return admin.MoveAck{}, status.New(status.PermissionDenied, "caller_unproved", "only node %s may send this move, with a certificate that names %s", incoming.record.From, m.Module)
	}
	if incoming.record.Kind == moves.KindNoFiles && m.Kind == admin.MessageLast {
		return t.handleMessageInBackground(ctx, incoming, m)
	}
	ack, err := incoming.handleMessage(ctx, m)
	return ack, toStatusError(t.params.Node.Name, err)
}

// handleMessageInBackground handles a message that starts the module, in a new goroutine. If the start is too slow for the remote call's
// timeout, the reply has Starting set. The source node then repeats the message.
func (t *Target) handleMessageInBackground(ctx context.Context, incoming *incomingMove, m admin.MoveMessage) (admin.MoveAck, error) {
	if err := t.runner.beginWork(); err != nil {
		return admin.MoveAck{}, err
	}
	result := make(chan error, 1)
	go func() {
		defer t.runner.endWork()
		_, err := incoming.handleMessage(ctx, m)
		result <- err
	}()
	select {
	case err := <-result:
		return admin.MoveAck{}, toStatusError(t.params.Node.Name, err)
	case <-time.After(t.params.Timing.CallTimeout / 2):
		return admin.MoveAck{Starting: true}, nil
	}
}

// replyFromSavedRecords replies to a message for a move that is not in memory, for example after a restart. If the records on disk show
// that this node took the module over, the reply confirms that.
func (t *Target) replyFromSavedRecords(m admin.MoveMessage) (ack admin.MoveAck, err error) {
	records, err := t.params.Journal.Records()
	if err != nil {
		return ack, toStatusError(t.params.Node.Name, err)
	}
	if m.Kind != admin.MessageHandOver || !records.HasTakenOver(m.ID) {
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
