package move

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/terminal"
)

// StartOrphanedModule starts a module on this node when no other node runs it, for example because its node was lost. The arguments
// source and target are this node's sending and receiving sides of moves.
//
// For a module on SQLite, req.Force must be set. The module then starts from whichever database file or older copy this data dir has.
func StartOrphanedModule(ctx context.Context, source *Source, target *Target, req admin.MoveRequest) (admin.MovePlan, error) {
	p := target.params
	if err := target.runner.beginWork(); err != nil {
		return admin.MovePlan{}, err
	}
	defer target.runner.endWork()
	a := orphanedModuleStarter{params: p, request: req, incoming: target.runner.latestMove(req.Module)}
	if a.incoming != nil && a.incoming.progress.snapshot().Step.Ended() {
		a.incoming = nil
	}
	if outgoing := source.runner.latestMove(req.Module); outgoing != nil && !outgoing.progress.snapshot().Step.Ended() {
		a.outgoing = outgoing
	}
	plan, err := a.run(ctx, target.runner.nodeCtx)
	return plan, toStatusError(p.Node.Name, err)
}

// orphanedModuleStarter is one request to start a module here that no other node runs, for example after its node was lost.
type orphanedModuleStarter struct {
	params  *Params
	request admin.MoveRequest
	// incoming and outgoing are the module's unfinished moves to and from this node. Each is nil if there is no such move.
	incoming *incomingMove
	outgoing *outgoingMove
}

// run validates the request to start the module on this node, and returns the plan. Unless the request is a dry run, it then ends any
// unfinished move of the module, and starts the module.
func (s *orphanedModuleStarter) run(ctx, nodeCtx context.Context) (admin.MovePlan, error) {
	p, module := s.params, s.request.Module
	plan := admin.MovePlan{Module: module, To: p.Node.Name, Kind: admin.MoveStart, PauseBasis: "no node runs the module now"}
	if err := s.checkModuleIsOrphaned(ctx); err != nil {
		return plan, err
	}
	// Lock the module against restarts and moves, unless an unfinished move already holds that lock. Such a move is ended further
	// down, once all checks have passed.
	unfinished, release := s.unfinishedMove(), func() {}
	var err error
	if unfinished.ID == "" {
		if release, err = reserveAndPrepareModule(ctx, p, module); err != nil {
			return plan, err
		}
	}
	defer func() {
		if placed, _ := p.Modules.State(module); !placed && (unfinished.ID == "" || s.unfinishedMove().ID == "") {
			p.Modules.Remove(nodeCtx, module)
		}
		release()
	}()
	r := moves.Record{ID: rand.Text(), Module: module, From: unfinished.From, To: p.Node.Name}
	if r.Kind, err = s.chooseDatabaseToStartFrom(ctx, &plan, unfinished); err != nil || s.request.DryRun {
		return plan, err
	}
	if unfinished.ID != "" {
		if s.incoming != nil && r.Kind == moves.KindNoFiles { // the move may have started the module already, so let it finish
			s.incoming.decide(errHandedOver)
			<-s.incoming.done
			return plan, s.startFailedError(s.incoming.startError)
		}
		s.interruptUnfinishedMove()
		releaseAgain, err := reserveAndPrepareModule(ctx, p, module)
		if err != nil {
			return plan, err
		}
		release = releaseAgain
	}
	return plan, s.recordAndStartModule(nodeCtx, r, release)
}

// unfinishedMove returns the record of the module's unfinished move on this node, or the zero Record if there is none.
func (s *orphanedModuleStarter) unfinishedMove() moves.Record {
	switch {
	case s.incoming != nil:
		return s.incoming.record
	case s.outgoing != nil:
		return s.outgoing.record
	default:
		return moves.Record{}
	}
}

// checkModuleIsOrphaned returns an error if another node has the module, or if an unfinished move of the module can still end by itself.
func (s *orphanedModuleStarter) checkModuleIsOrphaned(ctx context.Context) error {
	p, module := s.params, s.request.Module
	if err := p.Modules.CanMove(module); err != nil {
		return err
	}
	moveCommand := "holon move " + module + " --to " + p.Node.Name
	if node, _ := p.Modules.FindOtherInstance(module); node != "" && (s.incoming == nil || s.incoming.record.Kind != moves.KindNoFiles) {
		return moveRefusedError("move it without --force: "+moveCommand+"; if that node has just gone, try again in a few seconds", "node %s has module %s", node, module)
	}
	r := s.unfinishedMove()
	if r.ID == "" {
		return nil
	}
	stuck := s.outgoing != nil && !s.outgoing.isAbortable()
	if s.incoming != nil {
		isComplete, _, _ := s.incoming.receiver.copyProgress()
		stuck = isComplete && s.incoming.undecidedCtx.Err() == nil // after the hand-over, the target finishes without the source
	}
	if !stuck || s.incoming != nil && s.incoming.isKnownToAnyPeer(ctx) {
		return moveRefusedError("watch it: holon move "+module+" --to "+r.To, "the move of %s from node %s to node %s has not ended, and can still finish", module, r.From, r.To)
	}
	return nil
}

// chooseDatabaseToStartFrom decides which database the module will start from, and describes the choice in plan. The result says whether that
// is the module's own SQLite file, an older copy, or no file at all.
func (s *orphanedModuleStarter) chooseDatabaseToStartFrom(ctx context.Context, plan *admin.MovePlan, unfinished moves.Record) (moves.Kind, error) {
	p, module := s.params, s.request.Module
	own, err := describeModule(p, module)
	if err != nil {
		return "", err
	}
	if plan.Engine = own.Engine; unfinished.ID != "" && unfinished.Kind != moves.KindNoFiles {
		plan.Engine = engineSQLite // the module may not be prepared, so describeModule may have found no store
	}
	home := p.Modules.LastSQLiteOwner(module)
	switch {
	case plan.Engine == engineNone:
		return moves.KindNoFiles, nil
	case plan.Engine != engineSQLite:
		if storeID, err := postgresStoreID(ctx, p, module); err != nil || storeID != "" || home == "" {
			return moves.KindNoFiles, err
		}
		return "", moveRefusedError("start node "+home+", or copy the data first: holon db copy", "the data of %s is in a file of node %s, and not in the database at %s", module, home, plan.Engine)
	case !s.request.Force:
		return "", s.forceFlagRequiredError(ctx, home)
	}
	plan.Kind = admin.MoveForce
	if p.Journal.HasDatabaseFile(module) {
		plan.Warnings = []string{fmt.Sprintf("%s starts from its file in the data dir. No other node of that data dir may name it in -m.", module)}
		return moves.KindLock, nil
	}
	spare, err := p.Journal.FindSpareCopy(module)
	plan.Bytes = spare.Bytes
	plan.Warnings = []string{fmt.Sprintf("%s starts from %s (%s, written at %s) as a new store. What another node has written to %s since then is lost, "+
		"and that node cannot serve its data again.", module, spare.Path, terminal.FormatBytes(spare.Bytes), spare.ModTime.Format(time.RFC3339), module)}
	if s.request.DryRun && home != "" && home != p.Node.Name { // only for a dry run: after a real one, the cluster refuses that node's data
		plan.Warnings = slices.Insert(plan.Warnings, 0, "To lose less, start node "+home+" instead; "+s.restoreFromBackupHint(ctx, home)+".")
	}
	if otherNode := s.nodeWithNewerCopy(spare, home); otherNode != "" {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s has moved on since, so node %s may have a newer copy.", module, otherNode))
	}
	return moves.KindCopy, err
}

// nodeWithNewerCopy names a node that may have a newer copy of the module's database than this node has, or returns "".
//
// For example, a module moves from this node to B, and later to C. B then keeps a newer copy than this node.
func (s *orphanedModuleStarter) nodeWithNewerCopy(spare moves.SpareCopy, lastNode string) string {
	if spare.Move.State != moves.StateHandedOver || lastNode == "" || lastNode == spare.Move.To || lastNode == s.params.Node.Name {
		return ""
	}
	return spare.Move.To
}

// restoreFromBackupHint tells the operator how to restore the module from the backup of lastNode, the node that ran the module last. That
// backup is newer than any copy that an earlier move left on this node.
func (s *orphanedModuleStarter) restoreFromBackupHint(ctx context.Context, lastNode string) string {
	ctx, cancel := context.WithTimeout(ctx, s.params.Timing.CallTimeout/2) // the command is waiting for the reply
	defer cancel()
	address, at := s.params.NewestBackup(ctx, lastNode, s.request.Module)
	if address == "" {
		return "if its disk is lost, restore a backup of that node, if there is one from after the move"
	}
	return fmt.Sprintf("if its disk is lost, restore its backup, whose last change is from %s (%s ago): holon restore --from %s --data-dir NEW",
		at.Format(time.RFC3339), terminal.Ago(at, time.Now()), terminal.ShellQuote(address))
}

// forceFlagRequiredError returns the error for an attempt to start an SQLite module whose node is gone, without --force. The error's hint
// lists the ways to recover the module, with the least loss of data first.
func (s *orphanedModuleStarter) forceFlagRequiredError(ctx context.Context, lastNode string) error {
	module, self := s.request.Module, s.params.Node.Name
	hint := "start the node that has its data"
	if lastNode != "" && lastNode != self {
		hint = "start node " + lastNode + ", which ran it last; " + s.restoreFromBackupHint(ctx, lastNode)
	}
	spare, err := s.params.Journal.FindSpareCopy(module)
	if err == nil || s.params.Journal.HasDatabaseFile(module) {
		hint += "; as a last resort, start from the older copy here: holon move " + module + " --to " + self + " --force"
	}
	if other := s.nodeWithNewerCopy(spare, lastNode); other != "" {
		hint += " (but node " + other + " may have a newer copy)"
	}
	return moveRefusedError(hint, "no node runs module %s, and its data is in a file", module)
}

// interruptUnfinishedMove interrupts the module's unfinished move, and waits for the move's goroutine to return. It keeps the move's
// files and journal record, which Journal.ForceTakeOver needs next.
func (s *orphanedModuleStarter) interruptUnfinishedMove() {
	if s.incoming != nil {
		s.incoming.decide(errOverridden)
		<-s.incoming.done
	} else {
		s.outgoing.stopConfirming(errOverridden)
		<-s.outgoing.done
	}
	s.incoming, s.outgoing = nil, nil
}

// recordAndStartModule records on disk that this node now runs the module, and then starts the module. A module without an SQLite file
// is started first, so that a failed start leaves no record.
func (s *orphanedModuleStarter) recordAndStartModule(nodeCtx context.Context, r moves.Record, release func()) (err error) {
	p := s.params
	progress := p.Tracker.track(statusFromRecord(r, admin.MoveStarting))
	o := moveOutcome{step: admin.MoveDone, logStep: "forced", home: p.Node.Name}
	if r.Kind == moves.KindNoFiles {
		if err = startModule(nodeCtx, p, r.Module); err == nil {
			err = p.Journal.ForceTakeOver(nodeCtx, r)
		}
		if err != nil {
			p.Modules.Remove(nodeCtx, r.Module)
			p.Modules.AnnounceRemoval(nodeCtx, r.Module)
			err, o.home = moveRefusedError("fix the cause, and move again", "node %s could not start %s: %s", r.To, r.Module, errorText(err)), ""
		}
	} else if err = p.Journal.ForceTakeOver(nodeCtx, r); err != nil {
		o.home = ""
	} else if err = startModule(nodeCtx, p, r.Module); err != nil {
		err = s.startFailedError(errorText(err))
	}
	if err != nil {
		o.step, o.logStep, o.err, o.hint = admin.MoveFailed, "failed", err, errorHint(err)
	}
	progress.end(o, release)
	return err
}

// startFailedError returns the error for a module that this node has taken over but could not start. It returns nil if reason is empty.
func (s *orphanedModuleStarter) startFailedError(reason string) error {
	if reason == "" {
		return nil
	}
	module, self := s.request.Module, s.params.Node.Name
	return moveRefusedError(restartHint(module, self), "node %s has taken over %s, but could not start it: %s", self, module, reason)
}
