// Package guard is the gateway's admission control, for routes to modules and to upstreams alike. It is holon's machinery.
//
// [Guard] checks the scopes of API keys, applies the rate limits (rule.go selects one for each request), and sheds load when a target
// or the node is overloaded. Package limit has the algorithms. The web API and the proxy call the Guard through interfaces, and
// status.go reports its counters.
package guard
