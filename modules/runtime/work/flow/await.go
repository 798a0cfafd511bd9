package flow

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"holon/transport/status"
)

// ErrTimeout is steps.ErrTimeout.
var ErrTimeout = status.New(status.DeadlineExceeded, "await_timeout", "the event has not arrived in time")

// catchUpTime is how long after the module's start an earlier await cannot time out. Its event may have been published in time, while the
// module was down. A relay tries again within 12 s.
const catchUpTime = 15 * time.Second

// topicSeparator joins the topics in the name of an await.
const topicSeparator = " or "

// await is a step that waits for an event.
type await struct {
	execution *Execution
	choices   []Choice
	timeout   time.Duration
}

// take has the results of Execution.Await.
func (a await) take() (topic string, err error) {
	e := a.execution
	want := wantedStep{Step: Step{Kind: kindAwait, Name: oneLine(strings.Join(a.topics(), topicSeparator))}}
	want.accepts = func(s *stepRecord) bool { return s.Status != Done || a.isAccepted(a.choiceOf(s), s.Result) }
	e.exitBeforeNewStep(want)
	a.checkChoices()
	s := e.next(want)
	if !s.hasOutcome() {
		a.receive(s)
	}
	if s.Status == Failed {
		return "", errorOf(s, e.reportMistake)
	}
	chosen := a.choiceOf(s)
	event := chosen.New()
	e.decodeResult(s, event)
	chosen.Receive(event)
	return chosen.Topic, nil
}

// topics returns the distinct topics in order, so that a release may reorder the choices.
func (a await) topics() (topics []string) {
	for _, c := range a.choices {
		topics = append(topics, c.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

func (a await) checkChoices() {
	if len(a.choices) == 0 || len(a.topics()) < len(a.choices) {
		a.execution.park("AwaitFirst needs at least one topic, and each only once")
	}
	for _, c := range a.choices {
		a.requireSignal(c.Topic)
	}
}

func (a await) requireSignal(topic string) {
	if !slices.Contains(a.execution.job.flow.Signals, topic) {
		a.execution.haltAsUnfit("it needs the events of "+topic, "pass a modules.Signal for that topic to modules.Flow")
	}
}

// choiceOf returns the choice that has ended the await.
func (a await) choiceOf(s *stepRecord) Choice {
	topic := cmp.Or(s.Topic, s.Name)
	return a.choices[slices.IndexFunc(a.choices, func(c Choice) bool { return c.Topic == topic })]
}

// isAccepted calls a choice's filter, which may block like the rest of the function.
func (a await) isAccepted(c Choice, payload json.RawMessage) bool {
	if c.Accept == nil {
		return true
	}
	e := a.execution
	event := c.New()
	e.decode(payload, event, true, func() string { return "an event of " + c.Topic })
	end := new(supervisor).call(func() (any, error) { return c.Accept(event), nil }, e.idleLimit())
	if end.problem != "" {
		e.park("%s", end.problem)
	}
	return end.result.(bool)
}

// receive returns once the await has its event, or has timed out.
func (a await) receive(s *stepRecord) {
	e := a.execution
	e.exitIfFailed(false)
	if first := e.run.events.takeFirst(a.choices, a.isAccepted); first != nil {
		s.Status = Done
		s.Result = first.Data
		if len(a.choices) > 1 {
			s.Topic = first.Topic
		}
		e.traceWaitEnd(s, "received "+cmp.Or(s.Topic, "the event"))
		return
	}
	if !e.run.WasTakenOver {
		for _, other := range e.run.events.waiting { // the event may have come under the topic's former name
			a.requireSignal(other.Topic)
		}
	}
	e.waitFor(s, a.timeout)
	a.waitForCatchUp(s)
	s.Status = Failed
	s.Refusal = ErrTimeout
	s.Error = ErrTimeout.Error()
	e.traceWaitEnd(s, "timed out")
}

// waitForCatchUp keeps an await that began before the module's start from timing out within catchUpTime.
func (a await) waitForCatchUp(s *stepRecord) {
	e := a.execution
	started := e.job.store.started
	caughtUp := started.Add(catchUpTime)
	if s.Began.Before(started) && e.now().Before(caughtUp) {
		e.waitUntil(caughtUp, true)
	}
}
