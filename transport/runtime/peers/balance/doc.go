// Package balance picks the instance that receives a call. Calls between modules and the gateway's proxy both use it.
//
// A [Set] holds the instances of a module or service, each as an [Entry]. The caller picks an entry, makes the call, and reports the
// [Outcome]. If there is no instance, it can [Wait] for one. The package opens no connections, and the caller decides on retries,
// within a [Budget].
//
// # Picking
//
// A set samples two ready instances and picks the one with fewer calls in flight (the power of two choices, Mitzenmacher 1996). It
// picks a draining instance only if none is ready.
//
// # Ejection
//
// Five consecutive failures eject an instance for one second. After that time, one repeatable call probes the instance. A success ends
// the ejection, and a failure doubles it, up to 30 s. At most half of the instances are ejected, so a single instance never is: an
// instance that may work is better than none.
//
// A caller that probes instances by itself can flag the unreachable ones through Params.Away. They are picked last, however many there
// are, and no calls are used to probe them.
//
// # Guards
//
// A [Guard] splits the traffic between versions. It pulls a version that fails clearly more often than another, which means that the
// version receives no more traffic. evidence.go has the statistical test, and docs/gateway.md shows how to turn a guard on.
//
// A guard has no settings. It draws the version of each request at random, and tests how the failures in each small block of requests are
// split between the versions. That test stays valid when a fault that all versions share comes in bursts, whereas a limit on the failure
// rate would pull a healthy version. There are two costs. A call goes to the less busy instance only within the version that was drawn.
// And a version that fails every request receives 10 to 30 requests, where ejection would stop it after five.
//
// Each calling node judges the versions alone, in memory. Nodes therefore need no agreement, and nothing about a guard is stored or
// gossiped. The cost is that each node needs its own failed requests as evidence, and needs them again after a restart.
//
// docs/reference/canary.md says what counts as a failure, and how soon a guard pulls a version.
package balance
