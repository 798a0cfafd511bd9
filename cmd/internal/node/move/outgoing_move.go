package move

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/modules/storage"
	"holon/transport/status"
	"holon/transport/wake"
)

var (
	errCancelled = errors.New("an operator has cancelled the move")
	errOverruled = errors.New("an operator has started the module on this node again")
)

// departure is one move, at its source.
type departure struct {
	p        *Params
	plan     admin.MovePlan
	record   moves.Record
	progress *progress
	release  func()

	// life ends with the node. cancel ends cancellable, which only steps before the hand-over heed. stopTelling ends life early.
	life, cancellable   context.Context
	cancel, stopTelling context.CancelCauseFunc
	// decided is closed once the module is given, or serves here again. done is closed when run returns.
	decided, done chan struct{}
	// heldSince is zero unless calls wait for the target.
	heldSince time.Time
}

func newDeparture(life context.Context, p *Params, plan admin.MovePlan, r moves.Record, release func()) *departure {
	d := &departure{p: p, plan: plan, record: r, release: release, decided: make(chan struct{}), done: make(chan struct{})}
	d.life, d.stopTelling = context.WithCancelCause(life)
	d.cancellable, d.cancel = context.WithCancelCause(context.WithoutCancel(life))
	m := moveOf(r, admin.MoveHandedOver)
	if r.State == moves.Given {
		close(d.decided)
	} else if m.Step = admin.MoveCopying; r.Kind == moves.Copy {
		m.RemainingBytes = plan.Bytes
	}
	d.progress = p.Journal.begin(m)
	return d
}

func (d *departure) pending() bool {
	select {
	case <-d.decided:
		return false
	default:
		return true
	}
}

func (d *departure) overrule() {
	d.stopTelling(errOverruled)
	<-d.done
}

func (d *departure) run() {
	defer close(d.done)
	defer d.stopTelling(nil)
	defer d.cancel(nil)
	if d.pending() {
		d.progress.audit("begin")
		err := d.handOver()
		if errors.Is(err, moves.ErrUndecided) {
			d.progress.wait(err.Error(), "mend the disk, and restart node "+d.p.Node.Name)
			return
		}
		if err != nil {
			d.giveUp(err)
			return
		}
	}
	d.confirm()
}

// handOver takes all steps up to the point of no return, and removes the module from this node.
func (d *departure) handOver() error {
	ctx, cancel := context.WithCancelCause(d.cancellable)
	defer cancel(nil)
	defer context.AfterFunc(d.life, func() { cancel(context.Cause(d.life)) })()
	out := newSender(d.p, d.progress)
	if _, running := d.p.Modules.State(d.record.Module); running && d.record.Kind != moves.NoFiles {
		return (&pause{departure: d, out: out}).run(ctx)
	}
	// Nobody waits: the module is stopped, or the target starts its own instance beside this one.
	if d.record.Kind != moves.NoFiles {
		if _, err := d.p.Modules.Hold(ctx, d.record.Module); err != nil { // its store may still be open
			return err
		}
	}
	if d.record.Kind == moves.Copy {
		if err := out.sendClosed(ctx, d.p.Node.DataDir); err != nil {
			return err
		}
	}
	if err := out.send(ctx, admin.MessageLast); err != nil {
		return err
	}
	return d.give()
}

// give passes the point of no return, once the target has said that it has everything.
func (d *departure) give() error {
	d.progress.log("sent")
	if err := context.Cause(d.cancellable); err != nil {
		return err
	}
	d.progress.log("giving")
	r, ctx := d.record, context.WithoutCancel(d.life)
	if err := d.p.Book.Give(r); err != nil {
		return err
	}
	d.progress.audit("given")
	d.progress.reach(admin.MoveHandedOver)
	if r.Kind != moves.NoFiles {
		d.p.Modules.Release(ctx, r.Module, r.To)
	}
	close(d.decided) // only now: a source that is suspended with its home would wake as the target's rival, and one of them would exit
	d.p.Modules.Remove(ctx, r.Module)
	d.progress.log("released")
	return nil
}

// giveUp ends a move that was not handed over. The module is as it was, if it could be started again.
func (d *departure) giveUp(why error) {
	r, self := d.record, d.p.Node.Name
	// A target that does not hear this asks.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(d.life), d.p.Limits.Poll)
	defer cancel()
	_, _ = d.p.Peers.Send(ctx, r.To, admin.MoveMessage{ID: r.ID, Module: r.Module, Kind: admin.MessageCancel})

	o := outcome{step: admin.MoveCancelled, line: "cancelled", home: self}
	if _, stuck := errors.AsType[*stoppedError](why); stuck {
		o.step, o.line, o.err, o.next = admin.MoveFailed, "failed", why, restartHint(r.Module, self)
	} else if !errors.Is(context.Cause(d.cancellable), errCancelled) {
		o.step, o.line, o.err = admin.MoveFailed, "failed", explain(self, why)
		o.next = hintOf(o.err)
	}
	d.progress.end(o, d.release)
	close(d.decided)
}

// confirm tells the target until it has taken the module, or until another node is seen to have it.
func (d *departure) confirm() {
	r, began := d.record, time.Now()
	if r.Kind == moves.Copy {
		d.progress.update(func(m *admin.Move) {
			m.KeptFile = filepath.Join(d.p.Node.DataDir, moves.MovedDir, storage.FileOf(r.Module))
		})
	}
	// The first attempt outlasts a stop of the node, because calls wait.
	ctx, steady := context.WithoutCancel(d.life), context.WithoutCancel(d.life)
	for first := true; ctx.Err() == nil; ctx, first = d.life, false {
		call, cancel := context.WithTimeout(ctx, d.p.Limits.Call)
		ack, err := d.p.Peers.Send(call, r.To, admin.MoveMessage{ID: r.ID, Module: r.Module, Kind: admin.MessageHandOver})
		cancel()
		d.notePause()
		if first || err == nil {
			d.p.Modules.Withdraw(steady, r.Module) // also repeats the release, which the target may have missed
		}
		// Other instances of a module without files say nothing of the target's.
		home, serves := d.p.Modules.Elsewhere(r.Module)
		switch {
		case err == nil && ack.Starting:
			d.progress.reach(admin.MoveHandedOver)
		case err == nil:
			d.finish(r.To, ack.StartError)
			return
		case serves && (r.Kind != moves.NoFiles || time.Since(began) > d.p.Limits.Forsaken):
			d.finish(home, "")
			return
		case ctx.Err() == nil:
			d.progress.wait(fmt.Sprintf("node %s has not confirmed that it has taken %s: %s", r.To, r.Module, silence(err)), d.wayOn(err))
			_ = wake.Sleep(d.life, d.p.Limits.Poll)
		}
	}
	if why := context.Cause(d.life); errors.Is(why, errOverruled) {
		d.progress.end(outcome{step: admin.MoveFailed, line: "failed", home: d.p.Node.Name, err: why}, d.release)
	}
}

// wayOn says what to do about a target that does not confirm.
func (d *departure) wayOn(err error) string {
	r := d.record
	switch {
	case status.From(err).Reason == "no_such_move":
		return fmt.Sprintf("start node %s with the data dir that it had; if that is lost: holon move %s --to %s --force", r.To, r.Module, r.From)
	case !unreachable(err) && hintOf(err) != "":
		return hintOf(err)
	default:
		return forceHint(r.Module, r.From, r.To)
	}
}

func (d *departure) finish(home, startError string) {
	r := d.record
	d.progress.log("confirmed")
	if err := d.p.Book.Confirm(r.ID); err != nil {
		d.progress.logger.Warn("the end of a move was not recorded, so the next start asks the target again", "err", err)
	}
	o := outcome{step: admin.MoveDone, line: "done", home: home}
	if startError != "" {
		o = notStarted(r, startError)
	}
	d.progress.end(o, d.release)
}

// notePause records how long calls have waited by now.
func (d *departure) notePause() {
	if !d.heldSince.IsZero() {
		d.progress.update(func(m *admin.Move) { m.PauseMS = milliseconds(time.Since(d.heldSince)) })
	}
}

// notStarted is the outcome of a move whose target has the module, and could not start it.
func notStarted(r moves.Record, why string) outcome {
	return outcome{
		step: admin.MoveFailed, line: "failed", home: r.To, err: fmt.Errorf("node %s has taken %s, and could not start it: %s", r.To, r.Module, why),
		next: restartHint(r.Module, r.To) + "; or move it back: holon move " + r.Module + " --to " + r.From,
	}
}

func restartHint(module, node string) string {
	return "mend the cause, then: holon restart " + module + " " + node
}
