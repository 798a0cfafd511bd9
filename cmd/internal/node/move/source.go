package move

import (
	"context"
	"errors"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/transport/status"
)

// Source leads the moves of modules away from its node, between Start and Stop.
type Source struct {
	params  *Params
	workers *workers[outgoingMove]
}

// NewSource returns a source that Start starts.
func NewSource(p *Params) *Source {
	return &Source{params: p, workers: newWorkers[outgoingMove](p.Node.Name)}
}

// Start allows moves, and goes on with those whose target has not confirmed.
func (s *Source) Start(ctx context.Context) error {
	records, err := s.params.Journal.Records()
	if err != nil {
		return err
	}
	s.workers.start(ctx)
	for _, r := range records.Unfinished() {
		if r.State != moves.StateHandedOver {
			continue
		}
		plan := admin.MovePlan{ID: r.ID, Module: r.Module, From: r.From, To: r.To, Kind: admin.MoveKind(r.Kind)}
		if err := s.launch(plan, r); err != nil {
			return err
		}
	}
	return nil
}

// Stop gives up the moves that have not stopped their module yet, and waits for the hand-over of the others.
func (s *Source) Stop() { s.workers.stop() }

// Offer checks this side of a move, and returns what the target needs to check its own.
func (s *Source) Offer(ctx context.Context, o admin.MoveRequest) (admin.MoveOffer, error) {
	if d := s.workers.latest(o.Module); d != nil && !d.progress.snapshot().Step.Ended() {
		if d.plan.To != o.To {
			return admin.MoveOffer{}, refusalError("watch or cancel that first: holon move "+o.Module+" --to "+d.plan.To, "module %s is moving to node %s", o.Module, d.plan.To)
		}
		plan := d.plan
		plan.Running = true
		return admin.MoveOffer{Running: &plan}, nil
	}
	release, err := s.params.ReserveModule(o.Module, "checking a move of")
	if err != nil {
		return admin.MoveOffer{}, err
	}
	offer, err := s.checkAndOffer(ctx, o.Module)
	if release(); err != nil {
		return offer, toStatusError(s.params.Node.Name, err)
	}
	for range 2 { // the first call may have to connect
		if offer.CallMS, err = measureCallMS(ctx, s.params, o.To); err != nil {
			return offer, err
		}
	}
	offer.SyncMS = measureSyncMS(s.params.Node.DataDir)
	return offer, nil
}

// checkAndOffer returns the part of an offer that needs no measuring, or why the module cannot leave.
func (s *Source) checkAndOffer(ctx context.Context, module string) (admin.MoveOffer, error) {
	p := s.params
	if err := errors.Join(p.Modules.CanMove(module), p.Modules.CheckReady()); err != nil {
		return admin.MoveOffer{}, err
	}
	placed, running := p.Modules.State(module)
	if !placed {
		return admin.MoveOffer{}, refusalError("holon members lists the nodes and their modules", "node %s does not run module %s", p.Node.Name, module)
	}
	offer, err := buildOffer(p, module)
	if err == nil && offer.Engine == engineSQLite {
		err = addFileDetails(ctx, p, &offer)
	}
	offer.From, offer.Stopped = p.Node.Name, !running
	return offer, err
}

// Begin begins a move that its target expects.
func (s *Source) Begin(ctx context.Context, plan admin.MovePlan) (admin.MovePlan, error) {
	r := moves.Record{ID: plan.ID, Module: plan.Module, From: s.params.Node.Name, To: plan.To, Kind: moves.Kind(plan.Kind)}
	offer, err := s.checkAndOffer(ctx, plan.Module)
	if err != nil {
		return plan, toStatusError(s.params.Node.Name, err)
	}
	kindMatches := r.Kind == moves.KindNoFiles
	if offer.Engine == engineSQLite {
		r.StoreID, kindMatches = offer.StoreID, r.Kind == moves.KindCopy || r.Kind == moves.KindLock
	}
	if last := s.workers.latest(plan.Module); !kindMatches || plan.ID == "" || plan.To == r.From || last != nil && last.plan.ID == plan.ID {
		return plan, status.New(status.Invalid, "", "this is not the plan of a new move of %s from node %s", plan.Module, r.From)
	}
	return plan, s.launch(plan, r)
}

// launch runs a move, or what is left of one that was given before a restart.
func (s *Source) launch(plan admin.MovePlan, r moves.Record) error {
	if err := s.workers.enter(); err != nil {
		return err
	}
	release, err := s.params.ReserveModule(r.Module, "moving")
	if err != nil {
		s.workers.leave()
		return err
	}
	d := newOutgoingMove(s.workers.nodeCtx, s.params, plan, r, release)
	s.workers.spawn(r.Module, d, d.run)
	return nil
}

// Cancel gives a move up unless it is past the hand-over, and returns it when one of the two is certain.
func (s *Source) Cancel(ctx context.Context, c admin.MoveCancelRequest) (admin.Move, error) {
	for _, m := range s.params.Tracker.All() {
		d := s.workers.latest(m.Module)
		if d == nil || d.plan.ID != c.ID {
			continue
		}
		d.cancel(errCancelled)
		select {
		case <-d.decided:
			return d.progress.snapshot(), nil
		case <-ctx.Done():
			return admin.Move{}, ctx.Err()
		}
	}
	return admin.Move{}, status.New(status.NotFound, "no_such_move", "node %s is not the source of a move with the ID %q", s.params.Node.Name, c.ID)
}

// Query says what has become of a move. It changes nothing, so any node may ask.
func (s *Source) Query(_ context.Context, q admin.MoveQuery) (admin.MoveQueryReply, error) {
	if err := s.workers.enter(); err != nil { // before that, the cluster has not agreed to the node's stores
		return admin.MoveQueryReply{}, err
	}
	defer s.workers.leave()
	// In this order: a move stops being pending only after its record is on disk.
	if d := s.workers.latest(q.Module); d != nil && d.plan.ID == q.ID && d.isUndecided() {
		return admin.MoveQueryReply{Pending: true}, nil
	}
	records, err := s.params.Journal.Records()
	if err != nil {
		return admin.MoveQueryReply{}, toStatusError(s.params.Node.Name, err)
	}
	if r, ok := records.FindByID(q.ID); ok && r.State == moves.StateHandedOver {
		return admin.MoveQueryReply{HandedOver: true}, nil
	}
	if placed, _ := s.params.Modules.State(q.Module); !placed {
		return admin.MoveQueryReply{}, nil
	}
	storeID, err := localStoreID(s.params, q.Module)
	return admin.MoveQueryReply{RunsModule: true, StoreID: storeID}, toStatusError(s.params.Node.Name, err)
}
