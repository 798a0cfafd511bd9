package admin

import "time"

// The round-trip time of a forecast, unless one is named, and its limit.
const (
	DefaultRTT = time.Millisecond
	MaxRTT     = 10 * time.Second
)

// CodeBadForecast is the code of the problem for a placement or a round-trip time that is not valid.
const CodeBadForecast = "bad_forecast"

// Meter is what GET /meter answers and `holon meter -o json` prints: what the latest requests of each route have called, on all gateways.
//
// The query takes apart (once for each node, as order or user,payment; without it each module is alone), rtt (such as 5ms) and route (such
// as "GET /orders/{id}", or /orders/{id} for all methods), which keeps only these routes and adds their trees.
type Meter struct {
	// Placement has the modules of each node in the forecast, the gateway's node first.
	Placement [][]string `json:"placement"`
	// RTT is the round-trip time between these nodes, and Crossing what a call to another node costs beside it.
	RTT                time.Duration `json:"rtt_ns"`
	RemoteCallOverhead time.Duration `json:"crossing_ns"`
	// Gateways are the nodes whose requests are included, and Missing those that did not answer.
	Gateways []string              `json:"gateways"`
	Missing  []MeterMissingGateway `json:"missing,omitempty"`
	// Routes are sorted by path and method.
	Routes []MeterRoute `json:"routes"`
	Loops  []MeterLoop  `json:"loops"`
	Cycles []MeterCycle `json:"cycles"`
}

// MeterMissingGateway is a gateway whose requests are left out.
type MeterMissingGateway struct {
	Node   string `json:"node"`
	Reason string `json:"why"`
}

// MeterRoute is what the requests of one route call. Where some were answered with a status below 400, the figures are of those alone.
type MeterRoute struct {
	// Route is the method and the pattern, such as "GET /orders/{id}".
	Route string `json:"route"`
	// Module is the module that has the route.
	Module string `json:"module,omitempty"`
	// Requests counts all requests since the gateways started. Failing says that every measured one failed.
	Requests uint64 `json:"requests"`
	Failing  bool   `json:"failing,omitempty"`
	// Calls counts the calls between modules of a request, and SequentialCalls the longest chain of calls that wait for each other.
	Calls           MeterCount `json:"calls"`
	SequentialCalls MeterCount `json:"in_a_row"`
	// Needs are the modules that the route calls, sorted by name.
	Needs []MeterNeed `json:"needs"`
	// UnreportedModules are the modules that did not report their own calls, because they run an older release.
	UnreportedModules []string `json:"unseen,omitempty"`
	// Took is the median time now, and Forecast the median with the placement.
	Took     time.Duration `json:"took_ns"`
	Forecast time.Duration `json:"forecast_ns"`
	// Tree is the request with the most calls, where the query names the route. Each call is followed by those made inside it.
	Tree []MeterCall `json:"tree,omitempty"`
}

// MeterCount is the median of the latest requests, and the most of any request.
type MeterCount struct {
	Median int `json:"median"`
	Max    int `json:"most"`
}

// How much a route needs a module.
const (
	// NeedAlways says that every good answer called the module.
	NeedAlways = "always"
	// NeedSometimes says that some good answers did.
	NeedSometimes = "sometimes"
	// NeedOptional says that the route gave a good answer although the module was unavailable.
	NeedOptional = "optional"
)

// MeterNeed is a module that a route calls.
type MeterNeed struct {
	Module string `json:"module"`
	// When is NeedAlways, NeedSometimes or NeedOptional.
	When string `json:"when"`
	// Calls are the calls that bring the module in.
	Calls []MeterEdge `json:"by"`
}

// MeterEdge says that a module calls a method.
type MeterEdge struct {
	Caller string `json:"caller"`
	// Method is such as user.get. For a module that is an http.Handler it begins with the module's name too.
	Method string `json:"method"`
}

// MeterLoop is a method that one caller calls many times within one call.
type MeterLoop struct {
	Route string `json:"route"`
	MeterEdge
	// Times is the most that one call made.
	Times int `json:"times"`
	// Parallel says that the calls do not wait for each other.
	Parallel bool `json:"parallel,omitempty"`
	// Site is the caller's file and line, where known.
	Site string `json:"site,omitempty"`
	// Text says all this in a sentence, and Advice what to do.
	Text   string `json:"text"`
	Advice string `json:"advice"`
}

// MeterCycle is a ring of modules that call each other.
type MeterCycle struct {
	// Modules are in the order of the calls. The last calls the first.
	Modules []string `json:"modules"`
	// Calls has a call of each of these modules to the next, and Routes all routes in which one of them calls the next.
	Calls  []MeterEdge `json:"calls"`
	Routes []string    `json:"routes"`
	// Text says all this in a sentence, and Advice what to do.
	Text   string `json:"text"`
	Advice string `json:"advice"`
}

// MeterCall is a line of a tree of calls.
type MeterCall struct {
	// Level is 0 for a call of the gateway, 1 for a call inside that one, and so on.
	Level int `json:"level"`
	MeterEdge
	// Times is above 1 where the line stands for a row of calls of the same method. Took then lasts from the first to the end of the last.
	Times int           `json:"times"`
	Start time.Duration `json:"start_ns"`
	Took  time.Duration `json:"took_ns"`
	// Code is "ok", or the reason or code of the failure.
	Code string `json:"code"`
	// Parallel says that the call does not wait for the one before it.
	Parallel bool `json:"parallel,omitempty"`
	// Remote says that the call went to another node, and Crosses that it would with the placement.
	Remote           bool   `json:"remote,omitempty"`
	RemoteInForecast bool   `json:"crosses,omitempty"`
	Site             string `json:"site,omitempty"`
}
