// Package balance picks the instance that receives a call. Calls between modules and the gateway's proxy both use it. It is holon's
// machinery, and module authors do not need it.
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
// # Versions and their shares
//
// Without weights, each version gets a share by its number of instances. The version of a module is its node's release, as "holon
// version" prints it, but a handler module has its own Version. A node warns while fewer than two versions of a guarded route can get
// requests. It also warns if it runs a guarded module itself, or if that module keeps its data on SQLite.
//
// # What a guard counts as a failure
//
// These results count against a version, even if a retry hides them from the client:
//   - a 5xx response other than 501 and 505, or a module's error with such a status
//   - the gRPC statuses UNKNOWN, INTERNAL, UNAVAILABLE, DATA_LOSS and DEADLINE_EXCEEDED
//   - a timeout or a missed deadline; for gRPC, only if the service owed a message
//   - a panic, even if it only breaks the connection
//
// A 4xx response, any other gRPC status, a client that cancels, a connection that cannot be made and a drain do not count. Nor do the
// failures of one instance while the version's other instances work.
//
// An instance that dies breaks all its connections at once. They count as one failure, and so do streams that fail together. A response
// that has begun well counts as a success until it fails. After about 16,000 further requests of the smallest version, the response is
// too old to be compared.
//
// A version's only instance that hangs looks like a version that times out, and can get the version pulled. With a guard, a version's
// last instance is ejected only if it cannot be reached. If the instance fails requests, the guard decides.
//
// # When a guard pulls a version
//
// A guard compares requests that began at about the same time. It pulls a version if all of this holds for some range of recent requests:
//   - Chance cannot explain how many of the failures went to that version.
//   - The version failed at least 10 requests.
//   - Its failure rate is at least 5 percentage points above that of another version that is not pulled.
//
// The chance of pulling an equally good version is about 1 in 100,000 per day, at any request rate. To keep that chance, a service with
// many failures in the last day needs more evidence: nearly twice as much after a million failures. Earlier successes do not delay a
// pull.
//
// The table shows how many requests a bad version got before its pull, as the median and the worst of 100 simulated runs. The last column
// is the smallest difference in failure rates that 95 runs caught within 100 requests. TestGuardOverSeededRuns in the gateway's package
// proxy measures these figures under "make prove". Calls between modules give about the same figures.
//
//	weight   both fail   fails always   fails 50 points more   smallest difference
//	 1 %      1 %        10, 10         19, 35                 20 points
//	10 %      0 %        10, 10         20, 28                 15 points
//	10 %      1 %        10, 10         20, 30                 20 points
//	10 %     10 %        10, 13         23, 56                 35 points
//	50 %      0 %        13, 19         37, 65                 30 points
//	50 %      1 %        13, 20         40, 66                 35 points
//	50 %     10 %        15, 29         49, 97                 50 points
//
// A smaller difference takes more requests, and the guard looks back at least about 500 requests of the smallest version. A bad version
// with most of the traffic also takes more, because the guard must first see the other version work. Requests in flight come on top. A
// version that hangs gets its share until the first timeouts end, and a version that fails fast gets its share until the other has
// responded.
//
// # After a pull
//
// A guard never pulls the last version, and a pulled version serves again while no instance of another version can be reached. A pull
// survives a reload of the routes, and restarts of the version's instances. A fix with a new version number starts afresh. Removing the
// guard or renaming the route ends the route's pulls.
//
// The metrics are holon_canary_pulled, holon_canary_requests_total and holon_canary_failures_total, with the labels kind, name and
// version. The commands explain, "routes ls" and describe show the pulls of one node. "holon top", "holon describe --cluster" and the
// console show those of the whole cluster. The audit log records each pull with its reason, and who ran each retry. The alert
// HolonVersionPulled fires while any node keeps the traffic from a version.
package balance
