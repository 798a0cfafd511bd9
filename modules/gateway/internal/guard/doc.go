// Package guard is the gateway's admission control, for routes to modules and to upstreams alike. It is holon's machinery.
//
// [Guard] checks the scopes of API keys, applies the rate limits (rule.go selects one for each request), and sheds load when a target
// or the node is overloaded. Package limit has the algorithms. The web API and the proxy call the Guard through interfaces, and
// status.go reports its counters.
//
// By default, the Guard protects the node and outside services from overload, but not each module. A module responds with 503 itself when
// it is full, and requests that wait while a module's node restarts are served when the node is back. The cost is that requests also wait
// for a module that is slow for another reason. The setting "gateway.shed: all" protects each module too.
package guard
