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

// Adopt starts a module that no other node has, on the node of s and t. One with a file needs o.Force, and starts from the copy that is here.
func Adopt(ctx context.Context, s *Source, t *Target, o admin.MoveRequest) (admin.MovePlan, error) {
	p := t.params
	if err := t.workers.enter(); err != nil {
		return admin.MovePlan{}, err
	}
	defer t.workers.leave()
	a := adoption{params: p, request: o, incoming: t.workers.latest(o.Module)}
	if a.incoming != nil && a.incoming.progress.snapshot().Step.Ended() {
		a.incoming = nil
	}
	if d := s.workers.latest(o.Module); d != nil && !d.progress.snapshot().Step.Ended() {
		a.outgoing = d
	}
	plan, err := a.run(ctx, t.workers.nodeCtx)
	return plan, toStatusError(p.Node.Name, err)
}

// adoption is one call of Adopt.
type adoption struct {
	params  *Params
	request admin.MoveRequest
	// incoming and departure are the move of the module that has not ended here, if there is one.
	incoming *incomingMove
	outgoing *outgoingMove
}

func (a *adoption) run(ctx, nodeCtx context.Context) (admin.MovePlan, error) {
	p, module := a.params, a.request.Module
	plan := admin.MovePlan{Module: module, To: p.Node.Name, Kind: admin.MoveStart, PauseBasis: "no node runs the module now"}
	if err := a.checkNoOtherHome(ctx); err != nil {
		return plan, err
	}
	// A move that waits has reserved the module. Nothing ends it before the plan is known to be good.
	unfinished, release := a.unfinishedMove(), func() {}
	var err error
	if unfinished.ID == "" {
		if release, err = reserveAndPrepare(ctx, p, module); err != nil {
			return plan, err
		}
	}
	defer func() {
		if placed, _ := p.Modules.State(module); !placed && (unfinished.ID == "" || a.unfinishedMove().ID == "") {
			p.Modules.Remove(nodeCtx, module)
		}
		release()
	}()
	r := moves.Record{ID: rand.Text(), Module: module, From: unfinished.From, To: p.Node.Name}
	if r.Kind, err = a.chooseDataSource(ctx, &plan, unfinished); err != nil || a.request.DryRun {
		return plan, err
	}
	if unfinished.ID != "" {
		if a.incoming != nil && r.Kind == moves.KindNoFiles { // it may run already, and is only not recorded
			a.incoming.decide(errHandedOver)
			<-a.incoming.done
			return plan, a.startError(a.incoming.startError)
		}
		a.overrideUnfinishedMove()
		releaseAgain, err := reserveAndPrepare(ctx, p, module)
		if err != nil {
			return plan, err
		}
		release = releaseAgain
	}
	return plan, a.recordAndStart(nodeCtx, r, release)
}

// unfinishedMove returns the record of the move that has not ended here, or the zero value.
func (a *adoption) unfinishedMove() moves.Record {
	switch {
	case a.incoming != nil:
		return a.incoming.record
	case a.outgoing != nil:
		return a.outgoing.record
	default:
		return moves.Record{}
	}
}

// checkNoOtherHome refuses while any node has the module, or while a move of it can end by itself.
func (a *adoption) checkNoOtherHome(ctx context.Context) error {
	p, module := a.params, a.request.Module
	if err := p.Modules.CanMove(module); err != nil {
		return err
	}
	moveCommand := "holon move " + module + " --to " + p.Node.Name
	if node, _ := p.Modules.FindOtherInstance(module); node != "" && (a.incoming == nil || a.incoming.record.Kind != moves.KindNoFiles) {
		return refusalError("move it without --force: "+moveCommand+"; if that node has just gone, try again in a few seconds", "node %s has module %s", node, module)
	}
	r := a.unfinishedMove()
	if r.ID == "" {
		return nil
	}
	stuck := a.outgoing != nil && !a.outgoing.isUndecided()
	if a.incoming != nil {
		isComplete, _, _ := a.incoming.receiver.state()
		stuck = isComplete && a.incoming.undecidedCtx.Err() == nil // one that was given goes on without its source
	}
	if !stuck || a.incoming != nil && a.incoming.anyNodeHasDecision(ctx) {
		return refusalError("watch it: holon move "+module+" --to "+r.To, "the move of %s from node %s to node %s has not ended, and can still finish", module, r.From, r.To)
	}
	return nil
}

// chooseDataSource says where the data comes from.
func (a *adoption) chooseDataSource(ctx context.Context, plan *admin.MovePlan, unfinished moves.Record) (moves.Kind, error) {
	p, module := a.params, a.request.Module
	own, err := buildOffer(p, module)
	if err != nil {
		return "", err
	}
	if plan.Engine = own.Engine; unfinished.ID != "" && unfinished.Kind != moves.KindNoFiles {
		plan.Engine = engineSQLite // the module need not be prepared
	}
	home := p.Modules.LastHome(module)
	switch {
	case plan.Engine == engineNone:
		return moves.KindNoFiles, nil
	case plan.Engine != engineSQLite:
		if storeID, err := postgresStoreID(ctx, p, module); err != nil || storeID != "" || home == "" {
			return moves.KindNoFiles, err
		}
		return "", refusalError("start node "+home+", or copy the data first: holon db copy", "the data of %s is in a file of node %s, and not in the database at %s", module, home, plan.Engine)
	case !a.request.Force:
		return "", a.needsForceError(ctx, home)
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
	if a.request.DryRun && home != "" && home != p.Node.Name { // afterwards the cluster refuses that node's data
		plan.Warnings = slices.Insert(plan.Warnings, 0, "To lose less, start node "+home+" instead; "+a.restoreAdvice(ctx, home)+".")
	}
	if next := a.nodeWithNewerCopy(spare, home); next != "" {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s has moved on since, so node %s may have a newer copy.", module, next))
	}
	return moves.KindCopy, err
}

// nodeWithNewerCopy returns the node that got the module when this one kept the spare, if the module has had another home since.
func (a *adoption) nodeWithNewerCopy(spare moves.SpareCopy, home string) string {
	if spare.Move.State != moves.StateHandedOver || home == "" || home == spare.Move.To || home == a.params.Node.Name {
		return ""
	}
	return spare.Move.To
}

// restoreAdvice says how to get the module back from the backup of its last home, which is newer than any copy that a move has left.
func (a *adoption) restoreAdvice(ctx context.Context, home string) string {
	ctx, cancel := context.WithTimeout(ctx, a.params.Timing.CallTimeout/2) // the command waits for the answer
	defer cancel()
	address, at := a.params.NewestBackup(ctx, home, a.request.Module)
	if address == "" {
		return "if its disk is lost, restore a backup of that node, if there is one from after the move"
	}
	return fmt.Sprintf("if its disk is lost, restore its backup, whose last change is from %s (%s ago): holon restore --from %s --data-dir NEW",
		at.Format(time.RFC3339), terminal.Ago(at, time.Now()), terminal.ShellQuote(address))
}

// needsForceError lists the ways to get the module back, the one that loses least first.
func (a *adoption) needsForceError(ctx context.Context, home string) error {
	module, self := a.request.Module, a.params.Node.Name
	hint := "start the node that has its data"
	if home != "" && home != self {
		hint = "start node " + home + ", which ran it last; " + a.restoreAdvice(ctx, home)
	}
	spare, err := a.params.Journal.FindSpareCopy(module)
	if err == nil || a.params.Journal.HasDatabaseFile(module) {
		hint += "; as a last resort, start from the older copy here: holon move " + module + " --to " + self + " --force"
	}
	if other := a.nodeWithNewerCopy(spare, home); other != "" {
		hint += " (but node " + other + " may have a newer copy)"
	}
	return refusalError(hint, "no node runs module %s, and its data is in a file", module)
}

// overrideUnfinishedMove ends the move that waits. Its files and its record stay for Book.Force.
func (a *adoption) overrideUnfinishedMove() {
	if a.incoming != nil {
		a.incoming.decide(errOverridden)
		<-a.incoming.done
	} else {
		a.outgoing.override()
	}
	a.incoming, a.outgoing = nil, nil
}

// recordAndStart records the module as this node's, and starts it. One without files is recorded only if it starts.
func (a *adoption) recordAndStart(nodeCtx context.Context, r moves.Record, release func()) (err error) {
	p := a.params
	progress := p.Tracker.track(statusFromRecord(r, admin.MoveStarting))
	o := outcome{step: admin.MoveDone, logStep: "forced", home: p.Node.Name}
	if r.Kind == moves.KindNoFiles {
		if err = startModule(nodeCtx, p, r.Module); err == nil {
			err = p.Journal.ForceTakeOver(nodeCtx, r)
		}
		if err != nil {
			p.Modules.Remove(nodeCtx, r.Module)
			p.Modules.AnnounceRemoval(nodeCtx, r.Module)
			err, o.home = refusalError("fix the cause, and move again", "node %s could not start %s: %s", r.To, r.Module, errorText(err)), ""
		}
	} else if err = p.Journal.ForceTakeOver(nodeCtx, r); err != nil {
		o.home = ""
	} else if err = startModule(nodeCtx, p, r.Module); err != nil {
		err = a.startError(errorText(err))
	}
	if err != nil {
		o.step, o.logStep, o.err, o.hint = admin.MoveFailed, "failed", err, errorHint(err)
	}
	progress.end(o, release)
	return err
}

func (a *adoption) startError(reason string) error {
	if reason == "" {
		return nil
	}
	module, self := a.request.Module, a.params.Node.Name
	return refusalError(restartHint(module, self), "node %s has taken over %s, but could not start it: %s", self, module, reason)
}
