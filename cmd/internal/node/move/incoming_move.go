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

// arrival is one move, at its target. Its receiver gets the pages, and run does all that follows from the source's decision.
type arrival struct {
	p        *Params
	record   moves.Record
	progress *progress
	receiver *receiver
	release  func()

	// life ends with the node. undecided ends with it too, and when the first verdict is its cause.
	life, undecided context.Context
	decide          context.CancelCauseFunc
	// done is closed when run returns. taken and startError may be read then.
	done       chan struct{}
	taken      bool
	startError string
}

// The verdicts on a move. Any other error is one for a copy that is not whole.
var (
	errGiven    = errors.New("the source has given the module")
	errNotGiven = errors.New("the source has given the move up")
	errReplaced = errors.New("another store of the module has taken the place of the one that was moving")
)

func newArrival(life context.Context, p *Params, r moves.Record, bytes int64, release func()) *arrival {
	a := &arrival{p: p, record: r, release: release, life: life, done: make(chan struct{})}
	a.undecided, a.decide = context.WithCancelCause(life)
	m, whole := moveOf(r, admin.MoveCopyComplete), r.State == moves.Whole
	if !whole {
		m.Step, m.RemainingBytes = admin.MoveExpected, bytes
	}
	a.progress = p.Journal.begin(m)
	a.receiver = &receiver{p: p, record: r, progress: a.progress, whole: whole, heard: time.Now()}
	if !whole {
		a.progress.audit("expect")
	}
	return a
}

// receive handles a message of the source.
func (a *arrival) receive(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
	switch m.Kind {
	case admin.MessagePages, admin.MessageSync, admin.MessageLast:
		err := a.receiver.apply(a.life, m)
		if err != nil {
			a.decide(err)
		}
		return admin.MoveAck{}, err
	case admin.MessageCancel:
		a.decide(errNotGiven)
		a.await(ctx)
		return admin.MoveAck{}, nil
	case admin.MessageHandOver:
		if whole, _, _ := a.receiver.state(); !whole {
			return admin.MoveAck{}, noSuchMove(a.p.Node.Name, m.Module)
		}
		a.decide(errGiven)
		return a.confirmation(ctx)
	default:
		return admin.MoveAck{}, status.New(status.Malformed, "", "a move has no message %.32q", m.Kind)
	}
}

// await waits for the end of the move, but not so long that the caller gives up. It reports whether the move has ended.
func (a *arrival) await(ctx context.Context) bool {
	select {
	case <-a.done:
		return true
	case <-ctx.Done():
	case <-time.After(a.p.Limits.Call / 2):
	}
	return false
}

// confirmation is the answer to "given".
func (a *arrival) confirmation(ctx context.Context) (admin.MoveAck, error) {
	ended, m := a.await(ctx), a.progress.get()
	switch {
	case ended && a.taken:
		return admin.MoveAck{StartError: a.startError}, nil
	case ended && m.Step.Ended():
		return admin.MoveAck{}, noSuchMove(a.p.Node.Name, m.Module)
	case ended:
		return admin.MoveAck{}, status.New(status.Unavailable, "node_not_ready", "node %s is stopping", a.p.Node.Name)
	case m.Error != "":
		return admin.MoveAck{}, refuse(m.Hint, "%s", m.Error)
	default:
		return admin.MoveAck{Starting: true}, nil
	}
}

// makeWay ends this move for a new one, if it is dead. The new move's offer shows that its source leads no other.
func (a *arrival) makeWay(ctx context.Context, dryRun bool) error {
	if a.progress.get().Step.Ended() {
		return nil
	}
	whole, begun, _ := a.receiver.state()
	if whole || begun {
		a.inquire(ctx)
	} else if why := errors.New("another move of the module was ordered before this one began"); !dryRun && a.receiver.close(why) {
		a.decide(why)
	}
	if a.undecided.Err() != nil && a.await(ctx) {
		return nil
	}
	r := a.record
	if whole {
		return refuse(forceHint(r.Module, r.To, r.From), "node %s has all of %s from an earlier move, and waits for node %s to say whether that counts", r.To, r.Module, r.From)
	}
	return refuse("try again when that has ended", "node %s is receiving %s from node %s", r.To, r.Module, r.From)
}

func (a *arrival) run() {
	defer close(a.done)
	for a.undecided.Err() == nil {
		_ = wake.Sleep(a.undecided, a.p.Limits.Poll)
		// The source begins a moment after the target was told to expect it.
		if whole, begun, silent := a.receiver.state(); silent >= a.p.Limits.Poll && (whole || begun) || silent >= a.p.Limits.Call {
			a.inquire(a.undecided)
		}
	}
	verdict := context.Cause(a.undecided)
	switch partial := a.receiver.close(noSuchMove(a.p.Node.Name, a.record.Module)); {
	case partial, errors.Is(verdict, errOverruled):
		a.drop(verdict, nil)
	case errors.Is(verdict, errGiven):
		a.take()
	case errors.Is(verdict, errNotGiven):
		a.drop(verdict, a.p.Book.Drop)
	case errors.Is(verdict, errReplaced):
		a.drop(verdict, a.p.Book.Keep)
	default: // the node stops, and its next start goes on
		a.unprepare()
	}
}

func (a *arrival) unprepare() {
	if placed, _ := a.p.Modules.State(a.record.Module); !placed {
		a.p.Modules.Remove(a.life, a.record.Module)
	}
}

// inquire asks what has become of the move, and decides it if the answer allows.
func (a *arrival) inquire(ctx context.Context) {
	// Only an answer to a question from after the last message says anything of a whole copy.
	r := a.record
	whole, _, silent := a.receiver.state()
	answer, err := a.ask(ctx)
	switch {
	case ctx.Err() != nil:
	case answer.Pending && whole:
		a.progress.reach(admin.MoveCopyComplete)
	case answer.Pending:
	case !whole:
		why := errNotGiven
		if err != nil {
			why = fmt.Errorf("node %s has been silent for %s: %s", r.From, a.p.Limits.Forsaken, silence(err))
		}
		if (err == nil || silent >= a.p.Limits.Forsaken) && a.receiver.close(why) {
			a.decide(why)
		}
	case answer.HandedOver:
		a.decide(errGiven)
	case answer.RunsModule && (answer.StoreID == r.StoreID || r.Kind != moves.Copy):
		a.decide(errNotGiven)
	case answer.RunsModule:
		a.decide(errReplaced)
	default:
		why := "it knows neither the move nor the module"
		if err != nil {
			why = silence(err)
		}
		a.progress.wait(fmt.Sprintf("node %s has not said whether it has given %s: %s", r.From, r.Module, why), forceHint(r.Module, r.To, r.From))
	}
}

// ask asks the source. If that cannot tell, the home of the module's file can: the source under a new name, or a later one.
func (a *arrival) ask(ctx context.Context) (admin.MoveQueryReply, error) {
	r := a.record
	at := func(node string) (admin.MoveQueryReply, error) {
		ctx, cancel := context.WithTimeout(ctx, a.p.Limits.Call)
		defer cancel()
		return a.p.Peers.Query(ctx, node, admin.MoveQuery{ID: r.ID, Module: r.Module})
	}
	answer, err := at(r.From)
	if answer != (admin.MoveQueryReply{}) {
		return answer, nil
	}
	home, serves := a.p.Modules.Elsewhere(r.Module)
	if r.Kind == moves.NoFiles && err == nil { // the source has moved it elsewhere since
		return admin.MoveQueryReply{RunsModule: serves}, nil
	}
	if serves && home != r.From && r.Kind != moves.NoFiles {
		if answer, _ = at(home); answer != (admin.MoveQueryReply{}) {
			return answer, nil
		}
	}
	return admin.MoveQueryReply{}, err
}

// answered reports whether a node can say what has become of the move.
func (a *arrival) answered(ctx context.Context) bool {
	answer, _ := a.ask(ctx) // without one it is the zero value
	return answer != admin.MoveQueryReply{}
}

// take makes this node the module's home. It keeps trying while that cannot be recorded.
func (a *arrival) take() {
	p, r := a.p, a.record
	a.progress.reach(admin.MoveStarting)
	a.progress.log("taking")
	placed, _ := p.Modules.State(r.Module)
	for {
		var err error
		if !placed {
			err = p.Modules.Prepare(a.life, r.Module) // again after a restart of the node
		}
		if err == nil {
			err = p.Book.Take(r.ID)
		}
		if err == nil {
			break
		}
		if answer, _ := a.ask(a.life); answer.RunsModule { // by --force
			a.drop(errReplaced, p.Book.Keep)
			return
		}
		a.progress.wait(fmt.Sprintf("node %s cannot take %s: %s", p.Node.Name, r.Module, inWords(err)), "mend that on node "+p.Node.Name+"; the move then goes on")
		if wake.Sleep(a.life, p.Limits.Poll) != nil {
			a.unprepare()
			return
		}
	}
	a.progress.reach(admin.MoveStarting)
	a.progress.audit("taken")
	o := outcome{step: admin.MoveDone, line: "started", home: p.Node.Name}
	if !placed {
		if err := start(a.life, p, r.Module); a.life.Err() != nil && err != nil {
			return // the next start of the node runs it
		} else if err != nil {
			a.startError = inWords(err)
			o = notStarted(r, a.startError)
		}
	}
	a.taken = true
	a.progress.end(o, a.release)
}

// drop ends a move that has not brought the module. dispose is for the record of a whole copy.
func (a *arrival) drop(why error, dispose func(id string) error) {
	r, ctx := a.record, context.WithoutCancel(a.life)
	if a.unprepare(); a.receiver.started { // and not by the node's flags
		a.p.Modules.Remove(ctx, r.Module)
		a.p.Modules.Withdraw(ctx, r.Module)
	}
	if dispose != nil {
		why = errors.Join(why, dispose(r.ID))
	}
	a.progress.end(outcome{step: admin.MoveFailed, line: "dropped", home: r.From, err: why}, a.release)
}
