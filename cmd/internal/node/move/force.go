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
	p := t.p
	if err := t.workers.enter(); err != nil {
		return admin.MovePlan{}, err
	}
	defer t.workers.leave()
	a := adoption{p: p, order: o, arrival: t.workers.latest(o.Module)}
	if a.arrival != nil && a.arrival.progress.get().Step.Ended() {
		a.arrival = nil
	}
	if d := s.workers.latest(o.Module); d != nil && !d.progress.get().Step.Ended() {
		a.departure = d
	}
	plan, err := a.run(ctx, t.workers.life)
	return plan, explain(p.Node.Name, err)
}

// adoption is one call of Adopt.
type adoption struct {
	p     *Params
	order admin.MoveRequest
	// arrival and departure are the move of the module that has not ended here, if there is one.
	arrival   *arrival
	departure *departure
}

func (a *adoption) run(ctx, life context.Context) (admin.MovePlan, error) {
	p, module := a.p, a.order.Module
	plan := admin.MovePlan{Module: module, To: p.Node.Name, Kind: admin.MoveStart, PauseBasis: "no node runs the module now"}
	if err := a.checkAlone(ctx); err != nil {
		return plan, err
	}
	// A move that waits has reserved the module. Nothing ends it before the plan is known to be good.
	waiting, release := a.waiting(), func() {}
	var err error
	if waiting.ID == "" {
		if release, err = prepare(ctx, p, module); err != nil {
			return plan, err
		}
	}
	defer func() {
		if placed, _ := p.Modules.State(module); !placed && (waiting.ID == "" || a.waiting().ID == "") {
			p.Modules.Remove(life, module)
		}
		release()
	}()
	r := moves.Record{ID: rand.Text(), Module: module, From: waiting.From, To: p.Node.Name}
	if r.Kind, err = a.plan(ctx, &plan, waiting); err != nil || a.order.DryRun {
		return plan, err
	}
	if waiting.ID != "" {
		if a.arrival != nil && r.Kind == moves.NoFiles { // it may run already, and is only not recorded
			a.arrival.decide(errGiven)
			<-a.arrival.done
			return plan, a.startError(a.arrival.startError)
		}
		a.overrule()
		again, err := prepare(ctx, p, module)
		if err != nil {
			return plan, err
		}
		release = again
	}
	return plan, a.start(life, r, release)
}

// waiting returns the record of the move that has not ended here, or the zero value.
func (a *adoption) waiting() moves.Record {
	switch {
	case a.arrival != nil:
		return a.arrival.record
	case a.departure != nil:
		return a.departure.record
	default:
		return moves.Record{}
	}
}

// checkAlone refuses while any node has the module, or while a move of it can end by itself.
func (a *adoption) checkAlone(ctx context.Context) error {
	p, module := a.p, a.order.Module
	if err := p.Modules.CanMove(module); err != nil {
		return err
	}
	plain := "holon move " + module + " --to " + p.Node.Name
	if node, _ := p.Modules.Elsewhere(module); node != "" && (a.arrival == nil || a.arrival.record.Kind != moves.NoFiles) {
		return refuse("move it without --force: "+plain+"; if that node has just gone, try again in some seconds", "node %s has module %s", node, module)
	}
	r := a.waiting()
	if r.ID == "" {
		return nil
	}
	stuck := a.departure != nil && !a.departure.pending()
	if a.arrival != nil {
		whole, _, _ := a.arrival.receiver.state()
		stuck = whole && a.arrival.undecided.Err() == nil // one that was given goes on without its source
	}
	if !stuck || a.arrival != nil && a.arrival.answered(ctx) {
		return refuse("watch it: holon move "+module+" --to "+r.To, "the move of %s from node %s to node %s has not ended, and can go on", module, r.From, r.To)
	}
	return nil
}

// plan says where the data comes from.
func (a *adoption) plan(ctx context.Context, plan *admin.MovePlan, waiting moves.Record) (moves.Kind, error) {
	p, module := a.p, a.order.Module
	own, err := describeStore(p, module)
	if err != nil {
		return "", err
	}
	if plan.Engine = own.Engine; waiting.ID != "" && waiting.Kind != moves.NoFiles {
		plan.Engine = engineFile // the module need not be prepared
	}
	home := p.Modules.LastHome(module)
	switch {
	case plan.Engine == engineNone:
		return moves.NoFiles, nil
	case plan.Engine != engineFile:
		if storeID, err := storeOnServer(ctx, p, module); err != nil || storeID != "" || home == "" {
			return moves.NoFiles, err
		}
		return "", refuse("start node "+home+", or copy the data first: holon db copy", "the data of %s is in a file of node %s, and not in the database at %s", module, home, plan.Engine)
	case !a.order.Force:
		return "", a.needsForce(ctx, home)
	}
	plan.Kind = admin.MoveForce
	if p.Book.HasFile(module) {
		plan.Warnings = []string{fmt.Sprintf("%s starts from its file in the data dir. No other node of that data dir may name it in -m.", module)}
		return moves.Lock, nil
	}
	spare, err := p.Book.Spare(module)
	plan.Bytes = spare.Bytes
	plan.Warnings = []string{fmt.Sprintf("%s starts from %s (%s, written at %s) as a new store. What another node has written to %s since then is lost, "+
		"and that node cannot serve its data again.", module, spare.Path, terminal.FormatBytes(spare.Bytes), spare.At.Format(time.RFC3339), module)}
	if a.order.DryRun && home != "" && home != p.Node.Name { // afterwards the cluster refuses that node's data
		plan.Warnings = slices.Insert(plan.Warnings, 0, "To lose less, start node "+home+" instead; "+a.restoreAdvice(ctx, home)+".")
	}
	if next := a.wentOnFrom(spare, home); next != "" {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s has moved on since, so node %s may have a newer copy.", module, next))
	}
	return moves.Copy, err
}

// wentOnFrom returns the node that got the module when this one kept the spare, if the module has had another home since.
func (a *adoption) wentOnFrom(spare moves.Spare, home string) string {
	if spare.Move.State != moves.Given || home == "" || home == spare.Move.To || home == a.p.Node.Name {
		return ""
	}
	return spare.Move.To
}

// restoreAdvice says how to get the module back from the backup of its last home, which is newer than any copy that a move has left.
func (a *adoption) restoreAdvice(ctx context.Context, home string) string {
	ctx, cancel := context.WithTimeout(ctx, a.p.Limits.Call/2) // the command waits for the answer
	defer cancel()
	address, at := a.p.NewestBackup(ctx, home, a.order.Module)
	if address == "" {
		return "if its disk is lost, restore a backup of that node, if there is one from after the move"
	}
	return fmt.Sprintf("if its disk is lost, restore its backup, whose last change is from %s (%s ago): holon restore --from %s --data-dir NEW",
		at.Format(time.RFC3339), terminal.Ago(at, time.Now()), terminal.ShellQuote(address))
}

// needsForce lists the ways to get the module back, the one that loses least first.
func (a *adoption) needsForce(ctx context.Context, home string) error {
	module, self := a.order.Module, a.p.Node.Name
	next := "start the node that has its data"
	if home != "" && home != self {
		next = "start node " + home + ", which has had it last; " + a.restoreAdvice(ctx, home)
	}
	spare, err := a.p.Book.Spare(module)
	if err == nil || a.p.Book.HasFile(module) {
		next += "; as a last resort, start from the older copy here: holon move " + module + " --to " + self + " --force"
	}
	if other := a.wentOnFrom(spare, home); other != "" {
		next += " (but node " + other + " may have a newer copy)"
	}
	return refuse(next, "no node runs module %s, and its data is in a file", module)
}

// overrule ends the move that waits. Its files and its record stay for Book.Force.
func (a *adoption) overrule() {
	if a.arrival != nil {
		a.arrival.decide(errOverruled)
		<-a.arrival.done
	} else {
		a.departure.overrule()
	}
	a.arrival, a.departure = nil, nil
}

// start records the module as this node's, and starts it. One without files is recorded only if it starts.
func (a *adoption) start(life context.Context, r moves.Record, release func()) (err error) {
	p := a.p
	progress := p.Journal.begin(moveOf(r, admin.MoveStarting))
	o := outcome{step: admin.MoveDone, line: "forced", home: p.Node.Name}
	if r.Kind == moves.NoFiles {
		if err = start(life, p, r.Module); err == nil {
			err = p.Book.Force(life, r)
		}
		if err != nil {
			p.Modules.Remove(life, r.Module)
			p.Modules.Withdraw(life, r.Module)
			err, o.home = refuse("mend the cause, and move again", "node %s could not start %s: %s", r.To, r.Module, inWords(err)), ""
		}
	} else if err = p.Book.Force(life, r); err != nil {
		o.home = ""
	} else if err = start(life, p, r.Module); err != nil {
		err = a.startError(inWords(err))
	}
	if err != nil {
		o.step, o.line, o.err, o.next = admin.MoveFailed, "failed", err, hintOf(err)
	}
	progress.end(o, release)
	return err
}

func (a *adoption) startError(why string) error {
	if why == "" {
		return nil
	}
	module, self := a.order.Module, a.p.Node.Name
	return refuse(restartHint(module, self), "node %s has taken %s, and could not start it: %s", self, module, why)
}
