package operate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

const (
	// movePoll is how often the command asks for the progress, and moveLineEvery how many polls lie between two lines off a terminal.
	movePoll      = 100 * time.Millisecond
	moveLineEvery = 50
	// moveStalls is how long the command waits for a move that cannot go on. The nodes keep trying after that.
	moveStalls = 10 * time.Second
	// callsWaitMS is how long calls wait for a module before they fail.
	callsWaitMS = 4000
)

// moveWatch follows one move to its end. The source knows most; the target is asked while the source does not answer.
type moveWatch struct {
	nodes *cmdutil.ClusterClient
	order admin.MoveRequest
	plan  admin.MovePlan
	stage *cmdutil.Progress
	// patience is moveStalls.
	patience time.Duration
	// last is what a node has said last.
	last admin.Move
	// cancelling says that Ctrl-C was pressed, and the source has not heard of it yet.
	cancelling bool
}

func newMoveWatch(nodes *cmdutil.ClusterClient, order admin.MoveRequest, plan admin.MovePlan, output terminal.OutputFormat) *moveWatch {
	e, out := nodes.Env, nodes.Cmd.OutOrStdout()
	if output == "json" { // standard output has the report alone
		e.Out, out = e.Err, nodes.Cmd.ErrOrStderr()
	}
	return &moveWatch{
		nodes: nodes, order: order, plan: plan, stage: cmdutil.NewProgress(e, out, moveLineEvery), patience: moveStalls,
		last: admin.Move{ID: plan.ID, Module: plan.Module, From: plan.From, To: plan.To, Kind: plan.Kind, Step: admin.MoveExpected, RemainingBytes: plan.Bytes},
	}
}

// watch returns nil when the module serves on the target.
func (w *moveWatch) watch(interrupt <-chan struct{}) error {
	defer w.stage.Clear()
	tick := time.NewTicker(movePoll)
	defer tick.Stop()
	began, stalled := time.Now(), time.Time{}
	for {
		select {
		case <-interrupt:
			w.stage.Say("cancelling; a second Ctrl-C ends only this command")
			interrupt, w.cancelling = nil, true
		case <-tick.C:
		}
		if w.cancelling {
			w.cancel()
		}
		before := w.last
		obstacle := w.poll()
		switch {
		case w.last.Step.Ended():
			return w.conclude()
		case obstacle == nil || w.last.CopiedBytes > before.CopiedBytes:
			stalled = time.Time{}
		case stalled.IsZero():
			stalled = time.Now()
			w.stage.Say(fmt.Sprintf("  !! %s; waiting up to %s", terminal.Printable(obstacle.Text), w.patience))
		case time.Since(stalled) >= w.patience:
			return exit.Errorf(obstacle.Next, "the move of %s has not finished: %s. %s", w.plan.Module, obstacle.Text, w.whoServes())
		}
		w.stage.Status(fmt.Sprintf("  %s   %s", cmp.Or(cmdutil.TextIf(!stalled.IsZero(), "waiting"), w.last.Progress()), time.Since(began).Round(time.Second)))
	}
}

// cancel asks the source to give the move up. If the source does not answer, the next round asks again.
func (w *moveWatch) cancel() {
	var m admin.Move
	if w.nodes.Change(w.plan.From, admin.MoveCancelPath, admin.MoveCancelRequest{ID: w.plan.ID}, &m) != nil {
		return
	}
	if w.cancelling = false; m.Step != admin.MoveCancelled && m.Step != admin.MoveFailed {
		w.stage.Say(fmt.Sprintf("too late to cancel: node %s has handed %s over; waiting for node %s to start it", w.plan.From, w.plan.Module, w.plan.To))
	}
}

// ask returns what a node knows of the move. The ID is empty if it knows nothing.
func (w *moveWatch) ask(node string) (admin.Move, error) {
	var all []admin.Move
	err := w.nodes.Look(node, admin.MovesPath, &all)
	if i := slices.IndexFunc(all, func(m admin.Move) bool { return m.ID == w.plan.ID }); i >= 0 {
		return all[i], err
	}
	return admin.Move{}, err
}

// poll brings w.last up to date, and returns what keeps the move from going on, if anything does.
func (w *moveWatch) poll() *exit.Error {
	source, sourceErr := w.ask(w.plan.From)
	if source.ID != "" {
		w.last = source
		return w.obstacleOf(source)
	}
	w.nodes.Refresh()
	target, _ := w.ask(w.plan.To) // the ID tells whether it has answered
	switch {
	case target.Step == admin.MoveDone, target.Step == admin.MoveStarting, target.Step == admin.MoveFailed && target.Home == w.plan.To:
		w.last = target
		return w.obstacleOf(target)
	case sourceErr != nil:
		return w.silentSource(target)
	}
	// The source has restarted. It would remember a hand-over that is not finished, so the cluster has the outcome.
	l, _ := w.nodes.Members() // without it nobody is known to run the module
	switch running := placementOf(l)[w.plan.Module]; {
	case slices.Contains(running, w.plan.From):
		w.last.Step, w.last.Home, w.last.Error = admin.MoveFailed, w.plan.From, "node "+w.plan.From+" restarted before the hand-over"
		w.last.Hint = ""
	case slices.Contains(running, w.plan.To):
		w.last.Step, w.last.Home = admin.MoveDone, w.plan.To
	}
	return &exit.Error{Text: "node " + w.plan.From + " has restarted, and does not know the move", Next: "holon describe --cluster"}
}

func (w *moveWatch) obstacleOf(m admin.Move) *exit.Error {
	if m.Error == "" {
		return nil
	}
	return &exit.Error{Text: m.Error, Next: cmp.Or(m.Hint, "type the command again to watch")}
}

// silentSource says what is known while the source does not answer. target is what the target says, if it does.
func (w *moveWatch) silentSource(target admin.Move) *exit.Error {
	p, force := w.plan, admin.MoveRequest{Module: w.plan.Module, To: w.plan.To, Force: w.plan.Kind != admin.MoveNoFiles}
	silent := fmt.Sprintf("node %s does not answer", p.From)
	restart := fmt.Sprintf("start node %s again, or mend the network, and type the command again", p.From)
	gone := "\n    only if its machine is gone for good: " + moveCommand(w.nodes.Cmd, force)
	switch {
	case w.last.Step == admin.MoveHandedOver:
		return &exit.Error{Text: fmt.Sprintf("%s, after it has handed %s over to node %s", silent, p.Module, p.To), Next: restart + gone}
	case target.Step == admin.MoveCopyComplete:
		return &exit.Error{Text: fmt.Sprintf("%s, and node %s, which has all data, cannot tell whether it was given %s", silent, p.To, p.Module), Next: restart + gone}
	case target.ID != "":
		return &exit.Error{Text: fmt.Sprintf("%s; it has not handed %s over, and keeps it", silent, p.Module), Next: restart}
	default:
		return &exit.Error{
			Text: fmt.Sprintf("%s, and there is no news from node %s; the last step seen was: %s", silent, p.To, w.last.Progress()),
			Next: "start the nodes that have stopped, or mend the network, and type the command again",
		}
	}
}

// whoServes says in a sentence where the module runs now.
func (w *moveWatch) whoServes() string {
	l, err := w.nodes.Members()
	if err != nil {
		return "No node answers this command, so it is not known whether " + w.plan.Module + " is served"
	}
	var serving []string
	for _, n := range l.Nodes {
		if n.State != admin.StateLost && slices.ContainsFunc(n.Modules, func(m admin.MemberModule) bool { return m.Name == w.plan.Module && m.State == "ready" }) {
			serving = append(serving, n.Node)
		}
	}
	if len(serving) == 0 {
		return fmt.Sprintf("As node %s sees it, no node serves %s", l.ServedBy, w.plan.Module)
	}
	return fmt.Sprintf("As node %s sees it, %s runs on %s", l.ServedBy, w.plan.Module, strings.Join(serving, ", "))
}

// conclude tells the end of the move.
func (w *moveWatch) conclude() error {
	m := w.last
	again := moveCommand(w.nodes.Cmd, w.order)
	switch {
	case m.Step == admin.MoveCancelled:
		return exit.Errorf("", "the move was cancelled. Nothing has changed: %s stays on node %s", m.Module, m.From)
	case m.Step == admin.MoveFailed && m.Home == m.From:
		return exit.Errorf(cmp.Or(m.Hint, again), "the move has failed: %s. Nothing has changed: %s stays on node %s", m.Error, m.Module, m.From)
	case m.Step == admin.MoveFailed:
		return exit.Errorf(cmp.Or(m.Hint, "holon describe --cluster"), "the move has failed: %s. %s%s",
			m.Error, cmdutil.TextIf(m.Home != "", "Node "+m.Home+" has "+m.Module+". "), w.whoServes())
	case m.Home != "" && m.Home != m.To:
		return exit.Errorf(again, "%s has left node %s, but runs on node %s now, and not on node %s", m.Module, m.From, m.Home, m.To)
	}
	line := fmt.Sprintf("%s runs on node %s", m.Module, m.To)
	if m.TookMS > 0 {
		line += ": " + cmdutil.TextIf(m.Kind == admin.MoveCopy, terminal.FormatBytes(w.plan.Bytes)+" ") + "moved in " + millis(m.TookMS)
	}
	switch {
	case m.PauseMS > callsWaitMS:
		line += ", and was away for " + millis(m.PauseMS)
	case m.PauseMS > 0:
		line += ", and calls waited " + millis(m.PauseMS) + " at most"
	}
	w.stage.Say(line)
	if m.KeptFile != "" {
		w.stage.Say(fmt.Sprintf("  node %s keeps the old copy in %s", m.From, terminal.Printable(m.KeptFile)))
	}
	w.stage.Say("  → to move it back: " + moveCommand(w.nodes.Cmd, admin.MoveRequest{Module: m.Module, To: m.From, From: cmdutil.TextIf(w.order.From != "", m.To)}))
	return nil
}

func millis(ms float64) string {
	return cmdutil.ShortDuration(time.Duration(math.Ceil(ms)) * time.Millisecond)
}
