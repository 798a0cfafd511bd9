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
	// movePollInterval is how often `holon move` polls for progress. If the output is not a terminal, a status line is printed once
	// every pollsPerStatusLine polls.
	movePollInterval   = 100 * time.Millisecond
	pollsPerStatusLine = 50
	// moveStallTimeout is how long `holon move` waits without progress before it exits. The nodes keep trying to move the module after
	// that.
	moveStallTimeout = 10 * time.Second
	// maxCallWaitMS is how many milliseconds a call waits for a module that is paused during a move. After that, the call fails.
	maxCallWaitMS = 4000
)

// moveWatcher follows a module's move from one node to another, and prints its progress. It polls the source node. If the source is
// unreachable or has no record of the move, it polls the target node instead.
type moveWatcher struct {
	nodes    *cmdutil.ClusterClient
	req      admin.MoveRequest
	plan     admin.MovePlan
	progress *cmdutil.ProgressPrinter
	// stallTimeout is how long to wait for a blocked move or an unreachable node, while no bytes are copied. Only tests change it from
	// moveStallTimeout.
	stallTimeout time.Duration
	// state is the latest state of the move that a node has reported.
	state admin.Move
	// cancelPending is true from Ctrl-C until the source node has received the request to cancel.
	cancelPending bool
}

func newMoveWatcher(nodes *cmdutil.ClusterClient, req admin.MoveRequest, plan admin.MovePlan, output terminal.OutputFormat) *moveWatcher {
	e, out := nodes.Env, nodes.Cmd.OutOrStdout()
	if output == "json" { // progress goes to standard error, so that standard output has only JSON
		e.Out, out = e.Err, nodes.Cmd.ErrOrStderr()
	}
	return &moveWatcher{
		nodes: nodes, req: req, plan: plan, progress: cmdutil.NewProgressPrinter(e, out, pollsPerStatusLine), stallTimeout: moveStallTimeout,
		state: admin.Move{ID: plan.ID, Module: plan.Module, From: plan.From, To: plan.To, Kind: plan.Kind, Step: admin.MoveExpected, RemainingBytes: plan.Bytes},
	}
}

// watch polls until the module's move has ended or has been stuck for too long. It returns nil if the module has arrived on the target
// node. Closing interrupt cancels the move.
func (w *moveWatcher) watch(interrupt <-chan struct{}) error {
	defer w.progress.ClearStatus()
	tick := time.NewTicker(movePollInterval)
	defer tick.Stop()
	began, stalledSince := time.Now(), time.Time{}
	for {
		select {
		case <-interrupt:
			w.progress.Println("cancelling; a second Ctrl-C ends only this command")
			interrupt, w.cancelPending = nil, true
		case <-tick.C:
		}
		if w.cancelPending {
			w.cancel()
		}
		before := w.state
		problem := w.poll()
		switch {
		case w.state.Step.Ended():
			return w.reportOutcome()
		case problem == nil || w.state.CopiedBytes > before.CopiedBytes:
			stalledSince = time.Time{}
		case stalledSince.IsZero():
			stalledSince = time.Now()
			w.progress.Println(fmt.Sprintf("  !! %s; waiting up to %s", terminal.Printable(problem.Text), w.stallTimeout))
		case time.Since(stalledSince) >= w.stallTimeout:
			return exit.Errorf(problem.Next, "the move of %s has not finished: %s. %s", w.plan.Module, problem.Text, w.describeServingNodes())
		}
		w.progress.SetStatus(fmt.Sprintf("  %s   %s", cmp.Or(cmdutil.TextIf(!stalledSince.IsZero(), "waiting"), w.state.Progress()), time.Since(began).Round(time.Second)))
	}
}

// cancel sends the source node a request to cancel the move. If the request fails, cancelPending stays set, so that the next poll
// tries again.
func (w *moveWatcher) cancel() {
	var m admin.Move
	if w.nodes.Post(w.plan.From, admin.MoveCancelPath, admin.MoveCancelRequest{ID: w.plan.ID}, &m) != nil {
		return
	}
	if w.cancelPending = false; m.Step != admin.MoveCancelled && m.Step != admin.MoveFailed {
		w.progress.Println(fmt.Sprintf("too late to cancel: node %s has handed %s over; waiting for node %s to start it", w.plan.From, w.plan.Module, w.plan.To))
	}
}

// fetchState returns the progress of the watched move, as the given node reports it. The result has an empty ID if that node has no
// record of the move, or does not respond.
func (w *moveWatcher) fetchState(node string) (admin.Move, error) {
	var all []admin.Move
	err := w.nodes.Get(node, admin.MovesPath, &all)
	if i := slices.IndexFunc(all, func(m admin.Move) bool { return m.ID == w.plan.ID }); i >= 0 {
		return all[i], err
	}
	return admin.Move{}, err
}

// poll fetches the move's progress into w.state. It returns the problem that blocks the move, or nil.
func (w *moveWatcher) poll() *exit.Error {
	source, sourceErr := w.fetchState(w.plan.From)
	if source.ID != "" {
		w.state = source
		return w.errorFromMoveState(source)
	}
	w.nodes.RefreshNodes()
	target, _ := w.fetchState(w.plan.To) // after an error the state is empty
	switch {
	case target.Step == admin.MoveDone, target.Step == admin.MoveStarting, target.Step == admin.MoveFailed && target.Home == w.plan.To:
		w.state = target
		return w.errorFromMoveState(target)
	case sourceErr != nil:
		return w.sourceUnreachableError(target)
	}
	// The move has ended, so check which node runs the module to see whether it succeeded. The source node has no record of the move,
	// which means that it has restarted. A move that was still passing the module to the target would have left a record on disk.
	l, _ := w.nodes.Members() // after an error the list is empty, and the outcome stays open
	switch running := newNodesByModule(l)[w.plan.Module]; {
	case slices.Contains(running, w.plan.From):
		w.state.Step, w.state.Home, w.state.Error = admin.MoveFailed, w.plan.From, "node "+w.plan.From+" restarted before the hand-over"
		w.state.Hint = ""
	case slices.Contains(running, w.plan.To):
		w.state.Step, w.state.Home = admin.MoveDone, w.plan.To
	}
	return &exit.Error{Text: "node " + w.plan.From + " has restarted, and does not know the move", Next: "holon describe --cluster"}
}

// errorFromMoveState converts the error in a node's progress report into an error for the operator. It returns nil if the report has no
// error.
func (w *moveWatcher) errorFromMoveState(m admin.Move) *exit.Error {
	if m.Error == "" {
		return nil
	}
	return &exit.Error{Text: m.Error, Next: cmp.Or(m.Hint, "repeat the command to watch")}
}

// sourceUnreachableError returns the error for a module's old node that stops responding during a move. The error says how far the
// move got, according to the new node's progress report. That report may be empty.
func (w *moveWatcher) sourceUnreachableError(target admin.Move) *exit.Error {
	p, force := w.plan, admin.MoveRequest{Module: w.plan.Module, To: w.plan.To, Force: w.plan.Kind != admin.MoveNoFiles}
	unreachable := fmt.Sprintf("node %s does not answer", p.From)
	restart := fmt.Sprintf("start node %s again, or repair the network, and repeat the command", p.From)
	forceHint := "\n    only if its machine is gone for good: " + moveCommandLine(w.nodes.Cmd, force)
	switch {
	case w.state.Step == admin.MoveHandedOver:
		return &exit.Error{Text: fmt.Sprintf("%s, after it has handed %s over to node %s", unreachable, p.Module, p.To), Next: restart + forceHint}
	case target.Step == admin.MoveCopyComplete:
		return &exit.Error{Text: fmt.Sprintf("%s, and node %s, which has all data, cannot tell whether it was given %s", unreachable, p.To, p.Module), Next: restart + forceHint}
	case target.ID != "":
		return &exit.Error{Text: fmt.Sprintf("%s; it has not handed %s over, and keeps it", unreachable, p.Module), Next: restart}
	default:
		return &exit.Error{
			Text: fmt.Sprintf("%s, and node %s has reported nothing; the last step seen was: %s", unreachable, p.To, w.state.Progress()),
			Next: "start the nodes that have stopped, or repair the network, and repeat the command",
		}
	}
}

// describeServingNodes returns a sentence that names the nodes which serve the module now.
func (w *moveWatcher) describeServingNodes() string {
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

// reportOutcome prints the result of a successful move. For any other outcome it returns an error.
func (w *moveWatcher) reportOutcome() error {
	m := w.state
	again := moveCommandLine(w.nodes.Cmd, w.req)
	switch {
	case m.Step == admin.MoveCancelled:
		return exit.Errorf("", "the move was cancelled. Nothing has changed: %s stays on node %s", m.Module, m.From)
	case m.Step == admin.MoveFailed && m.Home == m.From:
		return exit.Errorf(cmp.Or(m.Hint, again), "the move has failed: %s. Nothing has changed: %s stays on node %s", m.Error, m.Module, m.From)
	case m.Step == admin.MoveFailed:
		return exit.Errorf(cmp.Or(m.Hint, "holon describe --cluster"), "the move has failed: %s. %s%s",
			m.Error, cmdutil.TextIf(m.Home != "", "Node "+m.Home+" has "+m.Module+". "), w.describeServingNodes())
	case m.Home != "" && m.Home != m.To:
		return exit.Errorf(again, "%s has left node %s, but runs on node %s now, and not on node %s", m.Module, m.From, m.Home, m.To)
	}
	line := fmt.Sprintf("%s runs on node %s", m.Module, m.To)
	if m.TookMS > 0 {
		line += ": " + cmdutil.TextIf(m.Kind == admin.MoveCopy, terminal.FormatBytes(w.plan.Bytes)+" ") + "moved in " + formatMillis(m.TookMS)
	}
	switch {
	case m.PauseMS > maxCallWaitMS:
		line += ", and was unavailable for " + formatMillis(m.PauseMS)
	case m.PauseMS > 0:
		line += ", and calls waited " + formatMillis(m.PauseMS) + " at most"
	}
	w.progress.Println(line)
	if m.KeptFile != "" {
		w.progress.Println(fmt.Sprintf("  node %s keeps the old copy in %s", m.From, terminal.Printable(m.KeptFile)))
	}
	w.progress.Println("  → to move it back: " + moveCommandLine(w.nodes.Cmd, admin.MoveRequest{Module: m.Module, To: m.From, From: cmdutil.TextIf(w.req.From != "", m.To)}))
	return nil
}

// formatMillis formats a duration that is given in milliseconds, rounded up.
func formatMillis(ms float64) string {
	return cmdutil.FormatShortDuration(time.Duration(math.Ceil(ms)) * time.Millisecond)
}
