package admin

import (
	"encoding/json"
	"time"
)

// CountersRequest asks a node what it has counted since its start.
type CountersRequest struct{}

// NodeCounters is what a node has counted since its start. Who asks twice knows what happened in between.
type NodeCounters struct {
	Boot string `json:"boot"`
	// Uptime is for how long the node has counted.
	Uptime time.Duration `json:"up"`
	// Requests are those of clients, Errors their answers with a status from 500 on; both are 0 where no gateway runs.
	Requests    uint64          `json:"requests,omitempty"`
	Errors      uint64          `json:"errors,omitempty"`
	Calls       []CallCount     `json:"calls,omitempty"`
	RemoteCalls []InstanceCount `json:"reached,omitempty"`
	Events      []EventCount    `json:"events,omitempty"`
	Pulled      PulledVersions  `json:"pulled,omitempty"`
	Moves       []Move          `json:"moves,omitempty"`
	Brokers
}

// CallCount is what one module of a node has asked of another module.
type CallCount struct {
	Caller string `json:"caller"`
	Module string `json:"module"`
	// Remote calls may have gone to other nodes; InstanceCount says to which.
	Remote bool          `json:"remote,omitempty"`
	Calls  uint64        `json:"calls"`
	Failed uint64        `json:"failed,omitempty"`
	Took   time.Duration `json:"took"`
	// Waiting are those that wait just now because no instance can be reached.
	Waiting int `json:"waiting,omitempty"`
}

// InstanceCount is how many Remote calls of a node went to a module on one node, whoever made them.
type InstanceCount struct {
	Module string `json:"module"`
	Node   string `json:"node"`
	Calls  uint64 `json:"calls"`
}

// EventCount is what a subscriber got of a node's module, and what waits for it just now.
type EventCount struct {
	Module     string    `json:"module"`
	Subscriber string    `json:"subscriber"`
	Delivered  uint64    `json:"delivered"`
	Open       int       `json:"open,omitempty"`
	Parked     int       `json:"parked,omitempty"`
	Oldest     time.Time `json:"oldest,omitzero"`
}

// LiveMap is what GET /pulse answers and `holon top -o json` prints: what runs where, and what goes between. Its size does not grow with
// the cluster.
type LiveMap struct {
	// ServedBy is the node that answers, Version its release, Cluster its cluster's id.
	ServedBy string `json:"asked"`
	Version  string `json:"version"`
	Cluster  string `json:"cluster"`
	// IntervalMS is how often a feed looks for news, in milliseconds.
	IntervalMS int64 `json:"every_ms"`
	// Modules are all of the program, callers before those they call.
	Modules  []string         `json:"modules"`
	Problems []ClusterProblem `json:"troubles,omitempty"`
	// Moves has a sentence for each move that is under way. One that cannot go on is among the Troubles.
	Moves []string  `json:"moves,omitempty"`
	Rows  []MapRow  `json:"rows"`
	Edges []MapEdge `json:"lines"`
	Brokers
}

// ClusterProblem is something that somebody should mend, and the command that does.
type ClusterProblem struct {
	Text    string    `json:"text"`
	Since   time.Time `json:"since,omitzero"`
	Command string    `json:"command,omitempty"`
}

// MapRow is a node, or several that have the same modules.
type MapRow struct {
	// ID is the name of a node. One of several nodes has a blank in it, which no name has.
	ID    string `json:"id"`
	Nodes int    `json:"nodes"`
	// State is that of the cluster (starting, ready, draining), StateUnresponsive or StateLost. Since says when those two began.
	State string    `json:"state"`
	Since time.Time `json:"since,omitzero"`
	// NoDataReason says why nothing is known of the node's calls.
	NoDataReason string      `json:"why,omitempty"`
	Modules      []MapModule `json:"modules"`
}

// StateUnresponsive is the state of a node that is in the cluster and did not answer.
const StateUnresponsive = "silent"

// MapModule is a module on a node. Home says that its data is there.
type MapModule struct {
	Name  string `json:"name"`
	State string `json:"state"`
	Home  bool   `json:"home,omitempty"`
}

// The kinds of lines: requests of clients, calls between modules, and events.
const (
	EdgeHTTP  = "http"
	EdgeCall  = "call"
	EdgeEvent = "event"
)

// MapEdge is what goes from one module to another. From and To are "<row>/<module>"; the row is empty where the module runs nowhere.
// The end at an outlet is "/outlet.NAME", and that at an inlet "/inlet.NAME".
type MapEdge struct {
	Kind string `json:"kind"`
	From string `json:"from"`
	To   string `json:"to"`
	// Subscriber is that of events.
	Subscriber string `json:"subscriber"`
	// Place is "remote" for what crosses the network, else "local".
	Place     string  `json:"place"`
	PerSecond float64 `json:"per_second"`
	// FailedPerSecond are those that nobody answered as they should; what was refused for a good reason is not among them.
	FailedPerSecond float64 `json:"failed_per_second"`
	// MeanMS is how long one takes, 0 where there were none.
	MeanMS float64 `json:"mean_ms"`
	// Waiting are calls that wait for an instance that can be reached.
	Waiting int `json:"waiting"`
	// Open are events that were not delivered yet, Parked those that will not be by themselves; Oldest is the age of the oldest open one.
	Open          int     `json:"open"`
	Parked        int     `json:"parked"`
	OldestSeconds float64 `json:"oldest_seconds"`
}

// MarshalJSON writes what a line of its kind has.
func (e MapEdge) MarshalJSON() ([]byte, error) {
	out := struct {
		Kind       string  `json:"kind"`
		From       string  `json:"from,omitempty"`
		To         string  `json:"to"`
		Subscriber string  `json:"subscriber,omitempty"`
		Place      string  `json:"place,omitempty"`
		PerSecond  float64 `json:"per_second"`
		// The other fields are nil for a kind that lacks them. A zero is written.
		Failed  *float64 `json:"failed_per_second,omitempty"`
		Mean    *float64 `json:"mean_ms,omitempty"`
		Waiting *int     `json:"waiting,omitempty"`
		Open    *int     `json:"open,omitempty"`
		Parked  *int     `json:"parked,omitempty"`
		Oldest  *float64 `json:"oldest_seconds,omitempty"`
	}{Kind: e.Kind, From: e.From, To: e.To, Subscriber: e.Subscriber, Place: e.Place, PerSecond: e.PerSecond}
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
