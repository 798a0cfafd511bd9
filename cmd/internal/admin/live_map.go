package admin

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/runtime/work/failingwork"
	"holon/modules/runtime/work/scheduler"
)

// CountersRequest requests a node's traffic counters. It has no parameters.
type CountersRequest struct{}

// NodeCounters has a node's totals since it started. Rates come from the difference between two readings.
type NodeCounters struct {
	Boot string `json:"boot"`
	// Uptime is the time that the totals cover.
	Uptime time.Duration `json:"up"`
	// Requests counts client requests, and Errors the responses with a status of 500 or higher. Both are 0 on a node without a
	// gateway.
	Requests    uint64               `json:"requests,omitempty"`
	Errors      uint64               `json:"errors,omitempty"`
	Calls       []CallCount          `json:"calls,omitempty"`
	RemoteCalls []RemoteCallCount    `json:"reached,omitempty"`
	Events      []EventCount         `json:"events,omitempty"`
	Pulled      PulledCanaryVersions `json:"pulled,omitempty"`
	Moves       []Move               `json:"moves,omitempty"`
	// FailedSchedules lists the schedules whose last run failed.
	FailedSchedules []FailedSchedule `json:"failed_schedules,omitempty"`
	// ParkedRuns counts the parked runs of flows, by module.
	ParkedRuns map[string]int `json:"parked_runs,omitempty"`
	// FailingRuns counts the runs that retry a step after an error, by module.
	FailingRuns map[string]int `json:"failing_runs,omitempty"`
	// FailingWork has the name, the count and the reason of all work that fails. DiskProblems has sentences about the node's disk.
	FailingWork  []failingwork.Work `json:"failing_work,omitempty"`
	DiskProblems []string           `json:"disk_problems,omitempty"`
	// StartedAfterCrash is true if the node's previous process ended without an orderly stop.
	StartedAfterCrash bool `json:"started_after_crash,omitempty"`
	Brokers
}

// FailedSchedule is the failed last run of a schedule. At is when the run ended, and Reason is the beginning of its error.
type FailedSchedule struct {
	Name   string    `json:"name"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
}

// maxScheduleReasonLength limits FailedSchedule.Reason, in characters.
const maxScheduleReasonLength = 200

// NewFailedSchedule describes a failed run. It keeps only the first line of the error, because a panic includes its stack.
func NewFailedSchedule(s scheduler.State) FailedSchedule {
	reason, _, _ := strings.Cut(s.Fault, "\n")
	return FailedSchedule{Name: s.Name, At: s.Ended, Reason: terminal.TruncateToWidth(reason, maxScheduleReasonLength)}
}

// Describe returns a sentence about the failure, which happened on the named node.
func (s FailedSchedule) Describe(node string) string {
	return fmt.Sprintf("schedule %s failed on node %s: %s", s.Name, node, s.Reason)
}

// CallCount counts the calls from one module of a node to another module.
type CallCount struct {
	Caller string `json:"caller"`
	Module string `json:"module"`
	// Remote is true for calls that may have gone to other nodes. NodeCounters.RemoteCalls says which nodes received them.
	Remote bool          `json:"remote,omitempty"`
	Calls  uint64        `json:"calls"`
	Failed uint64        `json:"failed,omitempty"`
	Took   time.Duration `json:"took"`
	// Waiting counts the calls that are waiting now because no instance is reachable.
	Waiting int `json:"waiting,omitempty"`
}

// RemoteCallCount counts the calls that the reporting node has sent to one module on one target node.
type RemoteCallCount struct {
	Module string `json:"module"`
	Node   string `json:"node"`
	Calls  uint64 `json:"calls"`
}

// EventCount counts the events that one module has delivered to one subscriber, and gives the current backlog.
type EventCount struct {
	Module     string    `json:"module"`
	Subscriber string    `json:"subscriber"`
	Delivered  uint64    `json:"delivered"`
	Open       int       `json:"open,omitempty"`
	Parked     int       `json:"parked,omitempty"`
	Oldest     time.Time `json:"oldest,omitzero"`
	// Failing counts the open deliveries that have failed at least once.
	Failing int `json:"failing,omitempty"`
}

// LiveMap shows which modules run on which nodes, and the traffic between them. GET /pulse returns it, and `holon top -o json` prints
// it. Its size does not grow with the number of nodes.
type LiveMap struct {
	// ServedBy is the node that made the map. Version is that node's release, and Cluster the ID of its cluster.
	ServedBy string `json:"asked"`
	Version  string `json:"version"`
	Cluster  string `json:"cluster"`
	// IntervalMS is the time between two updates of the live map, in milliseconds.
	IntervalMS int64 `json:"every_ms"`
	// Modules lists all modules of the program, each before the modules that it calls.
	Modules  []string         `json:"modules"`
	Problems []ClusterProblem `json:"troubles,omitempty"`
	// Moves has a sentence for each module that is being moved to another node. A move that is stuck is listed in Problems instead.
	Moves []string      `json:"moves,omitempty"`
	Rows  []LiveMapRow  `json:"rows"`
	Edges []LiveMapEdge `json:"lines"`
	// Dependencies lists who may call whom and who gets whose events, whether or not there has been any traffic.
	Dependencies []Dependency `json:"dependencies,omitempty"`
	// Work has an entry for each module that has parked or failing work.
	Work map[string]StuckWork `json:"stuck_work,omitempty"`
	// Incidents lists what the node in ServedBy has seen happen recently, newest first.
	Incidents []Incident `json:"incidents,omitempty"`
	Brokers
}

// StuckWork is the work of one module that is parked, or is being retried after an error.
type StuckWork struct {
	// ParkedEvents and FailingEvents count the deliveries to the module, by subscriber.
	ParkedEvents  map[string]int `json:"parked_events,omitempty"`
	FailingEvents map[string]int `json:"failing_events,omitempty"`
	ParkedRuns    int            `json:"parked_runs,omitempty"`
	FailingRuns   int            `json:"failing_runs,omitempty"`
	// PostponedEvents counts the deliveries that wait for an outage to end, by subscriber.
	PostponedEvents map[string]int `json:"postponed_events,omitempty"`
	FailingMails    int            `json:"failing_mails,omitempty"`
	// FailedSchedules names the schedules whose last run failed.
	FailedSchedules []string `json:"failed_schedules,omitempty"`
}

// Incident is something that happened in the cluster, such as the loss of a node. Unlike a [ClusterProblem], it stays listed when it is
// over.
type Incident struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	// Nodes names the nodes that the incident concerns.
	Nodes []string `json:"nodes"`
	// Failure is false for a planned change, such as an orderly stop or a move.
	Failure bool `json:"failure,omitempty"`
}

// ClusterProblem is a problem that needs an operator. Command, if set, is the command line that fixes it.
type ClusterProblem struct {
	Text    string    `json:"text"`
	Since   time.Time `json:"since,omitzero"`
	Command string    `json:"command,omitempty"`
}

// LiveMapRow is one row of a [LiveMap]: a node, or a group of nodes that run the same modules.
type LiveMapRow struct {
	// ID is the node's name, or a label if the row stands for a group of nodes. A label contains a space, so it cannot collide with a
	// node name.
	ID    string `json:"id"`
	Nodes int    `json:"nodes"`
	// State is the node's state: starting, ready, draining, StateUnresponsive or StateLost. If the node is unresponsive or lost, Since
	// is when that began.
	State string    `json:"state"`
	Since time.Time `json:"since,omitzero"`
	// NoDataReason says why the node's counters are missing.
	NoDataReason string          `json:"why,omitempty"`
	Modules      []LiveMapModule `json:"modules"`
}

// StateUnresponsive is the state of a cluster member that did not respond.
const StateUnresponsive = "silent"

// LiveMapModule is a module in a [LiveMapRow]. Home is true if the module's data is on that node.
type LiveMapModule struct {
	Name  string `json:"name"`
	State string `json:"state"`
	Home  bool   `json:"home,omitempty"`
	// Nodes is set in a row of several nodes, and counts those that run the module. If that is only one, Node is its name.
	Nodes int    `json:"nodes,omitempty"`
	Node  string `json:"node,omitempty"`
}

// The kinds of a [LiveMapEdge]: client requests, calls between modules, and events.
const (
	EdgeHTTP  = "http"
	EdgeCall  = "call"
	EdgeEvent = "event"
)

// LiveMapEdge is the traffic from one module to another in a [LiveMap].
//
// The fields From and To have the form "<row ID>/<module>", such as "node1/order". The row ID is empty if no node runs the module. A
// connection to a broker is "/outlet.NAME" if it sends events, and "/inlet.NAME" if it receives them.
type LiveMapEdge struct {
	Kind string `json:"kind"`
	From string `json:"from"`
	To   string `json:"to"`
	// Subscriber names the subscriber that receives the events. It is empty for traffic other than events.
	Subscriber string `json:"subscriber"`
	// Place is "remote" if the traffic crosses the network, and "local" otherwise. It is empty for client requests.
	Place     string  `json:"place"`
	PerSecond float64 `json:"per_second"`
	// FailedPerSecond is the rate of server errors. Client errors, such as invalid requests, do not count.
	FailedPerSecond float64 `json:"failed_per_second"`
	// MeanMS is the mean duration of a call, or 0 if there were no calls.
	MeanMS float64 `json:"mean_ms"`
	// Waiting counts the calls that are waiting because no instance is reachable.
	Waiting int `json:"waiting"`
	// Open counts the events that await delivery. Parked counts the events whose retries have all failed. OldestSeconds is the age of
	// the oldest event that awaits delivery.
	Open          int     `json:"open"`
	Parked        int     `json:"parked"`
	OldestSeconds float64 `json:"oldest_seconds"`
	// Failing counts the open events that have failed at least once.
	Failing int `json:"failing"`
}

// MarshalJSON writes only the fields that apply to the edge's kind.
func (e LiveMapEdge) MarshalJSON() ([]byte, error) {
	out := struct {
		Kind       string  `json:"kind"`
		From       string  `json:"from,omitempty"`
		To         string  `json:"to"`
		Subscriber string  `json:"subscriber,omitempty"`
		Place      string  `json:"place,omitempty"`
		PerSecond  float64 `json:"per_second"`
		// These fields are pointers, so that omitempty drops a field that does not apply, but keeps a real zero.
		Failed  *float64 `json:"failed_per_second,omitempty"`
		Mean    *float64 `json:"mean_ms,omitempty"`
		Waiting *int     `json:"waiting,omitempty"`
		Open    *int     `json:"open,omitempty"`
		Parked  *int     `json:"parked,omitempty"`
		Oldest  *float64 `json:"oldest_seconds,omitempty"`
		Failing int      `json:"failing,omitempty"`
	}{Kind: e.Kind, From: e.From, To: e.To, Subscriber: e.Subscriber, Place: e.Place, PerSecond: e.PerSecond, Failing: e.Failing}
	switch e.Kind {
	case EdgeHTTP:
		out.Failed = &e.FailedPerSecond
	case EdgeEvent:
		out.Open, out.Parked, out.Oldest = &e.Open, &e.Parked, &e.OldestSeconds
	default:
		out.Failed, out.Mean, out.Waiting = &e.FailedPerSecond, &e.MeanMS, &e.Waiting
	}
	return json.Marshal(out)
}
