package admin

import "time"

// The default and the largest network round-trip time for which a route's latency can be forecast.
const (
	DefaultRTT = time.Millisecond
	MaxRTT     = 10 * time.Second
)

// CodeBadForecast is the error code for a latency forecast with invalid parameters: the grouping of modules, or the round-trip time.
const CodeBadForecast = "bad_forecast"

// RouteCallReport describes the calls that recent requests of each route made, on all gateways. It also forecasts each route's latency for a
// given placement of modules on nodes. GET /meter returns it, and `holon meter -o json` prints it.
//
// The query parameters are:
//   - apart lists the modules of one node, such as order or user,payment. Repeat it for each node. By default each module has its own
//     node.
//   - rtt is the round-trip time between nodes, such as 5ms.
//   - route keeps only the named route, and adds its call tree. Give "GET /orders/{id}", or /orders/{id} for all methods.
type RouteCallReport struct {
	// Placement is the distribution of modules that the latency forecast assumes: one list of modules for each node. The gateway's
	// node is first.
	Placement [][]string `json:"placement"`
	// RTT is the network round-trip time that the latency forecast assumes. RemoteCallOverhead is the additional cost of each call to
	// another node.
	RTT                time.Duration `json:"rtt_ns"`
	RemoteCallOverhead time.Duration `json:"crossing_ns"`
	// Gateways names the gateway nodes whose requests the report includes. Missing lists the gateway nodes whose requests could not be
	// fetched.
	Gateways []string             `json:"gateways"`
	Missing  []UnavailableGateway `json:"missing,omitempty"`
	// Routes are sorted by path and method.
	Routes []RouteCallSummary `json:"routes"`
	Loops  []RepeatedCall     `json:"loops"`
	Cycles []ModuleCallCycle  `json:"cycles"`
}

// UnavailableGateway names a gateway whose sampled requests could not be fetched, and gives the reason.
type UnavailableGateway struct {
	Node   string `json:"node"`
	Reason string `json:"why"`
}

// RouteCallSummary summarizes the calls between modules that one HTTP route causes. The figures cover the sampled requests with a status
// below 400, or the failed requests if none succeeded.
type RouteCallSummary struct {
	// Route is the method and the pattern, such as "GET /orders/{id}".
	Route string `json:"route"`
	// Module is the module that owns the route.
	Module string `json:"module,omitempty"`
	// Requests counts all requests since the gateways started. Failing is true if every sampled request failed.
	Requests uint64 `json:"requests"`
	Failing  bool   `json:"failing,omitempty"`
	// Calls is the number of calls between modules per request. SequentialCalls is the length of the longest chain of calls that wait
	// for each other.
	Calls           CallsPerRequest `json:"calls"`
	SequentialCalls CallsPerRequest `json:"in_a_row"`
	// Needs are the modules that the route calls, sorted by name.
	Needs []RouteDependency `json:"needs"`
	// UnreportedModules are the modules whose report of their own calls was missing, invalid or too large.
	UnreportedModules []string `json:"unseen,omitempty"`
	// Took is the route's measured median latency. Forecast is the median to expect if the modules were distributed over nodes as in
	// RouteCallReport.Placement.
	Took     time.Duration `json:"took_ns"`
	Forecast time.Duration `json:"forecast_ns"`
	// Tree lists the calls of the sampled request with the most calls, depth first. It is set only if the query parameter "route" is
	// given.
	Tree []CallTreeRow `json:"tree,omitempty"`
}

// CallsPerRequest says how many calls between modules an HTTP request causes. Median covers recent requests, and Max covers all
// requests.
type CallsPerRequest struct {
	Median int `json:"median"`
	Max    int `json:"most"`
}

// The values of RouteDependency.When, which says how much a route depends on a module.
const (
	// NeedAlways means that every successful request called the module.
	NeedAlways = "always"
	// NeedSometimes means that only some successful requests called the module.
	NeedSometimes = "sometimes"
	// NeedOptional means that a request succeeded although the module was unavailable.
	NeedOptional = "optional"
)

// RouteDependency is a module that a route calls.
type RouteDependency struct {
	Module string `json:"module"`
	// When is NeedAlways, NeedSometimes or NeedOptional.
	When string `json:"when"`
	// Calls lists the distinct calls that go to the module.
	Calls []MeterEdge `json:"by"`
}

// MeterEdge is an edge of the call graph: a calling module and the method that it calls.
type MeterEdge struct {
	Caller string `json:"caller"`
	// Method is the full name of the called method, such as user.get. The name always begins with the module's name, even if that
	// module is only an http.Handler.
	Method string `json:"method"`
}

// RepeatedCall reports that a module calls the same method many times while it handles a single call, as in an N+1 query.
type RepeatedCall struct {
	Route string `json:"route"`
	MeterEdge
	// Times is how often the caller called the method while it handled one call. It is the highest count in any sampled request.
	Times int `json:"times"`
	// Parallel is true if the calls do not wait for each other.
	Parallel bool `json:"parallel,omitempty"`
	// Site is the file and line of the call, if known.
	Site string `json:"site,omitempty"`
	// Text describes the repeated calls in a sentence. Advice says how to avoid them.
	Text   string `json:"text"`
	Advice string `json:"advice"`
}

// ModuleCallCycle is a cycle of modules that call each other.
type ModuleCallCycle struct {
	// Modules lists the modules in call order. The last module calls the first.
	Modules []string `json:"modules"`
	// Calls has one example call for each step of the cycle. Routes lists the HTTP routes that cause any step of the cycle.
	Calls  []MeterEdge `json:"calls"`
	Routes []string    `json:"routes"`
	// Text describes the cycle in a sentence, and Advice says how to break it.
	Text   string `json:"text"`
	Advice string `json:"advice"`
}

// CallTreeRow is one row of a flattened call tree.
type CallTreeRow struct {
	// Level is the depth: 0 for a call that the gateway makes, 1 for a call inside that one, and so on.
	Level int `json:"level"`
	MeterEdge
	// Times is the number of consecutive calls of one method that this row stands for. Took runs from the start of the first call to
	// the end of the last.
	Times int           `json:"times"`
	Start time.Duration `json:"start_ns"`
	Took  time.Duration `json:"took_ns"`
	// Code is "ok", or the reason or code of the failure.
	Code string `json:"code"`
	// Parallel is true if the call does not wait for the previous call.
	Parallel bool `json:"parallel,omitempty"`
	// Remote is true if the call went to another node. RemoteInForecast is true if the call would go to another node in the
	// distribution of modules that the latency forecast assumes.
	Remote           bool   `json:"remote,omitempty"`
	RemoteInForecast bool   `json:"crosses,omitempty"`
	Site             string `json:"site,omitempty"`
}
