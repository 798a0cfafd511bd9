package move

import (
	"context"
	"errors"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/transport/status"
)

// Source runs the moves of modules away from this node. It accepts moves between Start and Stop.
type Source struct {
	params *Params
	runner *moveRunner[outgoingMove]
}

// NewSource returns a Source that is not started yet.
func NewSource(p *Params) *Source {
	return &Source{params: p, runner: newMoveRunner[outgoingMove](p.Node.Name)}
}

// Start allows modules to move away from this node. It also resumes the moves that a restart interrupted while they waited for the
// target node's confirmation.
func (s *Source) Start(ctx context.Context) error {
	records, err := s.params.Journal.Records()
	if err != nil {
		return err
	}
	s.runner.start(ctx)
	for _, r := range records.Unfinished().InState(moves.StateHandedOver) {
		plan := admin.MovePlan{ID: r.ID, Module: r.Module, From: r.From, To: r.To, Kind: admin.MoveKind(r.Kind)}
		if err := s.launchMove(plan, r); err != nil {
			return err
		}
	}
	return nil
}

// Stop aborts the moves in progress, and waits for them to end. A move that has already paused its module for the final copy is
// allowed to hand the module over.
func (s *Source) Stop() { s.runner.stop() }

// DescribeModuleForMove checks whether a module can leave this node, and returns a description of the module for the target node to check. If the
// requested move is already running, the result holds only that move's plan.
func (s *Source) DescribeModuleForMove(ctx context.Context, req admin.MoveRequest) (admin.MoveOffer, error) {
	if outgoing := s.runner.latestMove(req.Module); outgoing != nil && !outgoing.progress.snapshot().Step.Ended() {
		if outgoing.plan.To != req.To {
			return admin.MoveOffer{}, moveRefusedError("watch or cancel that first: holon move "+req.Module+" --to "+outgoing.plan.To, "module %s is moving to node %s", req.Module, outgoing.plan.To)
		}
		plan := outgoing.plan
		plan.Running = true
		return admin.MoveOffer{Running: &plan}, nil
	}
	release, err := s.params.ReserveModule(req.Module, "checking a move of")
	if err != nil {
		return admin.MoveOffer{}, err
	}
	offer, err := s.checkAndDescribeModule(ctx, req.Module)
	if release(); err != nil {
		return offer, toStatusError(s.params.Node.Name, err)
	}
	for range 2 { // the first call may have to connect
		if offer.CallMS, err = measureCallLatencyMS(ctx, s.params, req.To); err != nil {
			return offer, err
		}
	}
	// Ignore a failed test write. The time only serves an estimate, and a module must be able to move off a full disk.
	offer.SyncMS, _ = measureFsyncMS(s.params.Node.DataDir)
	return offer, nil
}

// checkAndDescribeModule checks that the module can leave this node, and describes the module for the target node. It leaves the disk and
// network latencies in the description unset.
func (s *Source) checkAndDescribeModule(ctx context.Context, module string) (admin.MoveOffer, error) {
	p := s.params
	if err := errors.Join(p.Modules.CanMove(module), p.Modules.CheckReady()); err != nil {
		return admin.MoveOffer{}, err
	}
	placed, running := p.Modules.State(module)
	if !placed {
		return admin.MoveOffer{}, moveRefusedError("holon members lists the nodes and their modules", "node %s does not run module %s", p.Node.Name, module)
	}
	offer, err := describeModule(p, module)
	if err == nil && offer.Engine == engineSQLite {
		err = addSQLiteSizeAndID(ctx, p, &offer)
	}
	offer.Stopped = !running
	return offer, err
}

// BeginMove starts moving a module away from this node, in the background. plan must be the result of [Target.PrepareMove] on the receiving
// node.
func (s *Source) BeginMove(ctx context.Context, plan admin.MovePlan) (admin.MovePlan, error) {
	r := moves.Record{ID: plan.ID, Module: plan.Module, From: s.params.Node.Name, To: plan.To, Kind: moves.Kind(plan.Kind)}
	offer, err := s.checkAndDescribeModule(ctx, plan.Module)
	if err != nil {
		return plan, toStatusError(s.params.Node.Name, err)
	}
	kindMatches := r.Kind == moves.KindNoFiles
	if offer.Engine == engineSQLite {
		r.StoreID, kindMatches = offer.StoreID, r.Kind == moves.KindCopy || r.Kind == moves.KindLock
	}
	if last := s.runner.latestMove(plan.Module); !kindMatches || plan.ID == "" || plan.To == r.From || last != nil && last.plan.ID == plan.ID {
		return plan, status.New(status.Invalid, "", "this is not the plan of a new move of %s from node %s", plan.Module, r.From)
	}
	return plan, s.launchMove(plan, r)
}

// launchMove runs a move in a new goroutine, and blocks restarts and other moves of the module meanwhile. It serves both new moves and
// moves that resume after a restart.
func (s *Source) launchMove(plan admin.MovePlan, r moves.Record) error {
	if err := s.runner.beginWork(); err != nil {
		return err
	}
	release, err := s.params.ReserveModule(r.Module, "moving")
	if err != nil {
		s.runner.endWork()
		return err
	}
	outgoing := newOutgoingMove(s.runner.nodeCtx, s.params, plan, r, release)
	s.runner.spawnMove(r.Module, outgoing, outgoing.run)
	return nil
}

// Cancel aborts a move, unless this node has already given the module up to the target node. It waits until the move is aborted or the
// module is given up, and returns the move's status.
func (s *Source) Cancel(ctx context.Context, req admin.MoveCancelRequest) (admin.Move, error) {
	for _, m := range s.params.Tracker.All() {
		outgoing := s.runner.latestMove(m.Module)
		if outgoing == nil || outgoing.plan.ID != req.ID {
			continue
		}
		outgoing.cancel(errCancelled)
		select {
		case <-outgoing.decided:
			return outgoing.progress.snapshot(), nil
		case <-ctx.Done():
			return admin.Move{}, ctx.Err()
		}
	}
	return admin.Move{}, status.New(status.NotFound, "no_such_move", "node %s is not the source of a move with the ID %q", s.params.Node.Name, req.ID)
}

// ReportMoveOutcome reports whether a move is still in progress, or has handed the module to the target. If neither, it reports whether this node
// has the module. It changes nothing, so any node may call it.
func (s *Source) ReportMoveOutcome(_ context.Context, q admin.MoveOutcomeRequest) (admin.MoveOutcomeReply, error) {
	if err := s.runner.beginWork(); err != nil { // before Start, the cluster has not yet accepted this node's stores
		return admin.MoveOutcomeReply{}, err
	}
	defer s.runner.endWork()
	// Check the move in memory first, and the records on disk second. A move records that it has given the module up before it stops
	// being pending in memory. In the opposite order, both checks could miss a move that does so between them.
	if outgoing := s.runner.latestMove(q.Module); outgoing != nil && outgoing.plan.ID == q.ID && outgoing.isAbortable() {
		return admin.MoveOutcomeReply{Pending: true}, nil
	}
	records, err := s.params.Journal.Records()
	if err != nil {
		return admin.MoveOutcomeReply{}, toStatusError(s.params.Node.Name, err)
	}
	if r, ok := records.FindByID(q.ID); ok && r.State == moves.StateHandedOver {
		return admin.MoveOutcomeReply{HandedOver: true}, nil
	}
	if placed, _ := s.params.Modules.State(q.Module); !placed {
		return admin.MoveOutcomeReply{}, nil
	}
	storeID, err := localStoreID(s.params, q.Module)
	return admin.MoveOutcomeReply{RunsModule: true, StoreID: storeID}, toStatusError(s.params.Node.Name, err)
}
