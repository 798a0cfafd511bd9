package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tracedetail"
)

// Assemble joins the nodes' parts of one trace. It returns the trace's requests, newest first, and its time line.
func Assemble(parts []Part) ([]httpapi.Request, *admin.Timeline) {
	var spans []Span
	result, requests := new(admin.Timeline), []httpapi.Request{}
	for _, p := range parts {
		spans, result.Causes, result.Exchanges = append(spans, p.Spans...), append(result.Causes, p.Causes...), append(result.Exchanges, p.Exchanges...)
		result.Dropped, result.Withheld = result.Dropped+p.Dropped, result.Withheld || p.Withheld
	}
	for _, x := range result.Exchanges {
		requests = append(requests, x.Record)
	}
	slices.SortStableFunc(requests, func(a, b httpapi.Request) int { return b.Time.Compare(a.Time) })
	slices.SortStableFunc(result.Causes, func(a, b admin.FailureCause) int { return a.Time.Compare(b.Time) })
	result.Complete = slices.ContainsFunc(spans, func(s Span) bool { return s.Kind == admin.StepRequest })
	if !result.Complete && len(requests) > 0 {
		spans, result.Dropped = append(spansOfRecord(requests[0]), spans...), result.Dropped+requests[0].MoreCalls
	}
	slices.SortStableFunc(spans, func(a, b Span) int { return a.Began.Compare(b.Began) })
	roots := buildTree(spans)
	b := stepBuilder{causes: result.Causes, steps: []admin.TimelineStep{}}
	for _, root := range roots {
		b.add(root, roots[0].Began, 0)
	}
	result.Steps, result.Causes = b.steps, b.causes
	result.Causes = slices.CompactFunc(result.Causes, func(a, b admin.FailureCause) bool { // each attempt of a job repeats its cause
		isSamePlace := a.Node == b.Node && a.In == b.In && a.Site == b.Site
		return isSamePlace && a.Error == b.Error
	})
	markLongest(result.Steps, b.ownTimes)
	foldBookkeeping(result.Steps)
	placeOnAxis(result.Steps)
	return requests, result
}

// spansOfRecord makes spans of the calls that a gateway has listed for a request, when no node has kept the real spans.
func spansOfRecord(r httpapi.Request) []Span {
	spans := []Span{{ID: "request", Began: r.Time, TimelineStep: admin.TimelineStep{Kind: admin.StepRequest, Name: r.Method + " " + r.Route, Took: r.Took}}}
	if r.Kind == httpapi.Failed {
		spans[0].Failure = r.Code
	}
	for _, c := range r.Calls {
		step := admin.TimelineStep{Kind: admin.StepCall, Name: c.Method, Took: c.Took, Remote: c.Place == "remote"}
		if c.Caller != "" {
			step.Remark = "from " + c.Caller
		}
		if c.Code != "ok" {
			step.Failure = c.Code
		}
		spans = append(spans, Span{Parent: "request", Began: r.Time.Add(c.Start), TimelineStep: step})
	}
	return spans
}

// spanNode is a span with the spans inside it, in the order in which they began.
type spanNode struct {
	Span
	children []*spanNode
}

// buildTree nests spans that are sorted by their start. It returns the outermost spans: requests, attempts to handle an event, and spans
// whose parent is not kept.
func buildTree(spans []Span) (roots []*spanNode) {
	nodes, byID := make([]*spanNode, len(spans)), map[string]*spanNode{}
	flowByName := map[string]string{} // a delivery that only waits for a running job does not know its flow
	for i, s := range spans {
		nodes[i] = &spanNode{Span: s}
		if s.ID != "" {
			byID[s.ID] = nodes[i]
		}
		if s.Flow != "" {
			flowByName[s.Name] = s.Flow
		}
	}
	attempts := map[[2]string]int{}
	for _, n := range nodes {
		if key := [2]string{n.Event, n.Name}; n.Kind == admin.StepAttempt && n.Remark == "" {
			attempts[key]++
			n.Remark = fmt.Sprintf("attempt %d", attempts[key])
		}
		if n.Kind == admin.StepAttempt {
			n.Flow = flowByName[n.Name]
		}
		if parent := byID[n.Parent]; parent == nil || n.Kind == admin.StepAttempt {
			roots = append(roots, n)
		} else {
			parent.adopt(n)
		}
	}
	return roots
}

// adopt adds a child. The span of a transaction, a trial run or a flow's step is not in the context of its work, so whatever begins and
// ends during the latest of them goes below that.
func (n *spanNode) adopt(child *spanNode) {
	if len(n.children) > 0 {
		if last := n.children[len(n.children)-1]; last.encloses(child) {
			last.adopt(child)
			return
		}
	}
	n.children = append(n.children, child)
}

// encloses reports whether a span with the same parent, which has begun later, is part of this span's work.
func (n *spanNode) encloses(later *spanNode) bool {
	if later.Node != n.Node || later.end().After(n.end()) {
		return false
	}
	if n.Kind == tracedetail.Transaction || n.Kind == tracedetail.Trial {
		return later.Kind != tracedetail.Transaction && later.Kind != admin.StepCall
	}
	return n.isFlowStep()
}

func (n *spanNode) isFlowStep() bool { return n.Kind == tracedetail.Step || n.Kind == tracedetail.Undo }

func (n *spanNode) end() time.Time { return n.Began.Add(n.Took) }

// stepBuilder lists the spans of a tree as steps.
type stepBuilder struct {
	causes []admin.FailureCause
	steps  []admin.TimelineStep
	// ownTimes has the duration of each step without the steps inside it.
	ownTimes []time.Duration
}

// add lists a span and all spans inside it. origin is when the trace began, by the clock of the span's node.
func (b *stepBuilder) add(n *spanNode, origin time.Time, depth int) {
	step := n.TimelineStep
	step.Depth, step.Start = depth, n.Began.Sub(origin)
	if n.Remote && len(n.children) == 1 && n.children[0].Kind == admin.StepCall { // one row shows both sides of a call over the network
		origin, n = correctClock(origin, n, n.children[0]), n.children[0]
		step.Node = n.Node
	} else if n.Remote && len(n.children) == 0 && n.Node != "" && n.Failure == "" {
		step.Node, step.Remark = "", "the other node does not keep its part"
	}
	b.explainFailure(n, &step)
	own := ownTime(step.Took, n)
	isTrialWork := n.InTrial || n.Kind == tracedetail.Trial
	if isTrialWork { // production has no trial, so it must not be the longest step
		own = 0
	}
	b.steps, b.ownTimes = append(b.steps, step), append(b.ownTimes, own)
	returnedStoredReply := n.Replayed && n.Failure == ""
	for _, child := range n.children {
		child.InTrial = isTrialWork
		isRolledBack := child.Kind == tracedetail.Transaction && child.Failure != ""
		if returnedStoredReply && isRolledBack {
			markAsRepeat(child)
		}
		b.add(child, correctClock(origin, n, child), depth+1)
	}
}

// markAsRepeat turns the failure of a transaction that has found a stored reply into a remark.
func markAsRepeat(transaction *spanNode) {
	transaction.Failure = ""
	transaction.Remark = "a repeat: the stored reply is returned"
	for _, statement := range transaction.children { // a repeated INSERT often violates a unique constraint
		statement.Remark = cmp.Or(statement.Failure, statement.Remark)
		statement.Failure = ""
	}
}

// markLongest marks the step inside the first request that has the most time of its own.
func markLongest(steps []admin.TimelineStep, ownTimes []time.Duration) {
	end := 1
	for end < len(steps) && steps[end].Depth > 0 {
		end++
	}
	if end > 1 {
		longest := &steps[slices.Index(ownTimes[:end], slices.Max(ownTimes[:end]))]
		longest.Longest = true
		longest.Folded = false
	}
}

// foldBookkeeping folds each transaction and trial run that has only folded steps inside, such as the one that saves a flow's run.
func foldBookkeeping(steps []admin.TimelineStep) {
	for i := len(steps) - 1; i >= 0; i-- { // a trial comes before its transaction in this order
		s := &steps[i]
		isNotable := s.Failure != "" || s.Longest || s.Took >= slowSpan
		if s.Kind != tracedetail.Transaction && s.Kind != tracedetail.Trial || isNotable {
			continue
		}
		end := i + 1
		for end < len(steps) && steps[end].Depth > s.Depth {
			end++
		}
		isRepeat := s.Kind == tracedetail.Transaction && s.Remark != ""
		hasShownStep := slices.ContainsFunc(steps[i+1:end], func(inner admin.TimelineStep) bool { return !inner.Folded })
		isEmptyTransaction := s.Kind == tracedetail.Transaction && end == i+1
		s.Folded = !isRepeat && !hasShownStep && !isEmptyTransaction
	}
}

// ownTime returns the part of took that the span's children do not account for. Children may overlap.
func ownTime(took time.Duration, n *spanNode) time.Duration {
	var busyUntil time.Time
	for _, child := range n.children {
		if end := child.end(); end.After(busyUntil) {
			took -= min(child.Took, end.Sub(busyUntil))
			busyUntil = end
		}
	}
	return took
}

// explainFailure puts the cause of a span's failure into its step. An error without a stack gets the line of the SQL statement that
// has failed with it. The cause of a failed attempt is then removed from the list, because it is not why the request has failed.
// The attempt's remark names its last failed call.
func (b *stepBuilder) explainFailure(n *spanNode, step *admin.TimelineStep) {
	for i := range b.causes {
		if c := &b.causes[i]; c.Span == n.ID && !strings.HasPrefix(n.Remark, waitsPrefix) {
			c.Site = cmp.Or(c.Site, failedStatementSite(n, c.Error))
			step.Failure, step.Site = c.Error, c.Site
		}
	}
	if n.Kind == admin.StepAttempt {
		b.causes = slices.DeleteFunc(b.causes, func(c admin.FailureCause) bool { return c.Span == n.ID })
		if call := lastFailedCall(n); n.Failure != "" && call != "" {
			step.Remark = n.Remark + ", in which " + call + " failed"
		}
	}
}

// lastFailedCall returns the method of the last failed call that a span or one of its flow's steps has made.
func lastFailedCall(n *spanNode) (method string) {
	for _, child := range n.children {
		if child.isFlowStep() {
			method = cmp.Or(lastFailedCall(child), method)
		} else if child.Kind == admin.StepCall && child.Failure != "" {
			method = child.Name
		}
	}
	return method
}

// failedStatementSite returns the source line of the statement inside a span whose error is part of cause.
func failedStatementSite(n *spanNode, cause string) (site string) {
	if n.Kind == tracedetail.SQL && n.Failure != "" && strings.Contains(cause, n.Failure) {
		return n.Site
	}
	for _, child := range n.children {
		site = cmp.Or(site, failedStatementSite(child, cause))
	}
	return site
}

// correctClock returns origin by the clock of the child's node. If the two clocks place a handler outside of the call that waits for it,
// the handler is assumed to lie in the middle of that call.
func correctClock(origin time.Time, parent, child *spanNode) time.Time {
	delay, slack := child.Began.Sub(parent.Began), parent.Took-child.Took
	if child.Node == parent.Node || slack < 0 || 0 <= delay && delay <= slack {
		return origin
	}
	return origin.Add(delay - slack/2)
}
