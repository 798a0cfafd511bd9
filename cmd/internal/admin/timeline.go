package admin

import (
	"time"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tracedetail"
)

// Timeline is all that the nodes of a cluster have kept of one trace. GET /requests?trace_id= returns it with the trace's requests.
type Timeline struct {
	// Complete is false if no node keeps the trace's spans. Steps then has only the calls that the gateway has listed.
	Complete bool `json:"complete"`
	// Causes lists the errors behind failed requests and calls, oldest first. The error of an event's handler is in its step.
	Causes []FailureCause `json:"causes,omitempty"`
	// Steps is in the order of a tree: each step is followed by the steps inside it.
	Steps []TimelineStep `json:"steps"`
	// Exchanges has the query and the bodies of each request. The texts are empty without the admin token.
	Exchanges []KeptExchange `json:"exchanges,omitempty"`
	// Withheld is true if the trace has bodies or log lines, but the client has not sent the admin token.
	Withheld bool `json:"withheld,omitempty"`
	// Dropped counts the steps that did not fit into the memory for one trace.
	Dropped int `json:"dropped,omitempty"`
	// Missing has a sentence for each node that could not be asked for its part.
	Missing []string `json:"missing,omitempty"`
}

// KeptExchange is a request with its bodies, without secrets.
type KeptExchange = tracedetail.HTTPExchange[httpapi.Request]

// FailureCause is the error behind a failure, as the failing node has logged it.
type FailureCause struct {
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	// In names the method, module or subscriber that has failed. It is empty for the gateway's own routes and middleware.
	In    string `json:"in,omitempty"`
	Error string `json:"error"`
	// Site is the first line of the program's own code. It is empty for an error that was only returned, because that has no stack.
	Site string `json:"site,omitempty"`
	// Span is the ID of the span that has failed.
	Span string `json:"span,omitempty"`
}

// The kinds of a [TimelineStep]. The others are the kinds of package tracedetail: sql, transaction, trial, event and timer, and for
// flows step, undo, wait and run.
const (
	StepRequest = "request"
	StepCall    = "call"
	// StepHandler is a module's http.Handler, and StepProxy is an attempt to reach such a handler or a service.
	StepHandler = "handler"
	StepProxy   = "proxy"
	// StepAttempt is one run of an event's handler.
	StepAttempt = "attempt"
	StepLog     = "log"
	// StepSpan is a span that the program or a library has started.
	StepSpan = "span"
)

// TimelineStep is a span or a log line of a trace.
type TimelineStep struct {
	Kind string `json:"kind"`
	// Name is a route, a method, an SQL statement, a topic, a subscriber with a topic, a flow's step, or a log line.
	Name string `json:"name"`
	Node string `json:"node"`
	// Depth counts the steps that this step is inside of.
	Depth int `json:"depth"`
	// Start is the time since the trace began.
	Start time.Duration `json:"start_ns"`
	Took  time.Duration `json:"took_ns"`
	// From and To place the step on a time line from 0 to 1. Long pauses, such as those between attempts, are shortened on that line.
	From float64 `json:"from"`
	To   float64 `json:"to"`
	// Remote is true for a call that has crossed the network.
	Remote bool `json:"remote,omitempty"`
	// Longest marks the step that took the most time, without the time of the steps inside it.
	Longest bool `json:"longest,omitempty"`
	// Failure is an error code or an error's text. It is empty if the step has succeeded.
	Failure string `json:"failure,omitempty"`
	// Remark is a text such as "attempt 2", or the level of a log line.
	Remark string `json:"remark,omitempty"`
	Site   string `json:"site,omitempty"`
	// Event is the ID of the event that was published or handled.
	Event string `json:"event,omitempty"`
	// Key is the event key of an event, a timer or an attempt.
	Key string `json:"key,omitempty"`
	// Tenant is the tenant of that key, or of a request.
	Tenant string `json:"tenant,omitempty"`
	// Parked marks the attempt after which a delivery was parked, and the event of a webhook's bad message.
	Parked bool `json:"parked,omitempty"`
	// Folded marks an SQL statement of holon's own, which is shown only on request, and a transaction or a trial run with nothing else
	// inside. A failed, slow or longest step is not folded.
	Folded bool `json:"folded,omitempty"`
	// InTrial marks the steps inside a trial run. The transaction has rolled them back, and has then made them again.
	InTrial bool `json:"in_trial,omitempty"`
	// Flow is the name of the flow, for an attempt that continues a run.
	Flow string `json:"flow,omitempty"`
}
