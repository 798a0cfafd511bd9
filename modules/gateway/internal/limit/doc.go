// Package limit has the algorithms that protect a gateway and its backends from overload. It is holon's machinery and has no HTTP
// code; package guard applies it to requests.
//
//   - [RateLimiter] limits the request rate of each client.
//   - [ConcurrencyLimiter] limits the requests in flight to one module or service.
//   - [CPULimiter] limits the requests that this process starts while its CPU is busy.
//
// # RateLimiter
//
// Each pair of policy and client has a token bucket in a table of fixed size (rates.go). Gateways do not coordinate: each allows its
// share of the rate, according to the number of running gateways. The cost is that a client that uses only one gateway gets only that
// share.
//
// # ConcurrencyLimiter
//
// A backend is the module or service that serves a request.
//
// The capacity of a backend is unknown and changes, but its latency rises as soon as requests queue in it. The limiter measures the
// average latency in windows (window.go), which last a tenth of a second or as long as a response takes. After each window it
// compares that average with the unloaded latency (adaptive.go):
//
//   - Below 1.2 times the unloaded latency, no requests queue, and the limit grows by half.
//   - Up to 1.5 times, the limit grows by 2/3 of its square root. Above that, it is divided by the excess ratio, and the same step
//     is added. Under sustained load the latency settles at about 1.6 times: the backend is always busy, and a request queues for a
//     little more than half of its service time.
//   - Above 2.25 times, the limit stays until the next probe. The backend may have become slower for another reason, and following
//     the latency would drive the limit to its minimum before the probe could show that.
//   - A backend whose load is below half of the limit is not busy. The limit stays, and the measured latency counts as unloaded.
//     The limit is thus about twice the highest load so far, which absorbs a sudden rise. The drawback is that a sudden overload
//     can use that capacity too, for up to five seconds.
//   - If the backend drops a tenth of the requests (503 or a timeout), the limit is cut at once to a tenth below the current load.
//     Further cuts are deeper. This follows TCP's slow start and ssthresh (RFC 5681).
//
// When the limit is reached, up to 16 requests wait for up to 50 ms, and are then rejected. More important classes go first, and
// within a class the newest request does. Less important classes may fill only a part of the limit.
//
// The algorithm is the gradient of Netflix's concurrency-limits (Gradient2Limit, 2018) and of Envoy's adaptive_concurrency filter.
// Simulations led to three differences:
//
//   - Gradient2's long-term average follows a lasting overload, and so does its limit. A probe therefore measures the unloaded
//     latency by lowering the limit, as Envoy does, but it halves the limit only as long as that helps. No probe runs while all
//     responses are fast.
//   - All gateways probe at the same moment. A gateway that probed alone would measure the queueing that the others cause.
//   - A change within the standard error of the average is ignored. Otherwise the limit would shrink without reason when one
//     request in ten takes two hundred times as long as the others.
//
// The simulations in overload_test.go give these results. Unless stated otherwise, the backend has 50 slots of 20 ms and an unbounded
// queue. Percentages are of its capacity.
//
//	three times the capacity, for a minute      98 % served, 33 ms on average; no rejections one second later
//	the same, with all classes                  rejected: critical 0, 3 in 100 writes, 82 in 100 reads, nearly all anonymous
//	exponential latency; one in ten 191 ms      98 %; 96 %
//	the backend responds with 503 when full      95 %; per second, 8 dropped and 2,380 served
//	ten times slower for 10 s, then normal      98 % of the lower capacity, no timeouts; at half load, no rejections within 2 s
//	the backend hangs for 5 s                    352 of 6,250 requests time out; recovery within 2 s
//	10 requests per second                      no rejections
//	60 clients at once                          49 rejections in the first second, then none
//	100 clients, 0.5 s per request              no rejections after 3 s, because the limit grows by half every 0.6 s
//	three gateways, three times the capacity    each gets 0.5 to 1.5 times its fair share, 35 ms
//
// The algorithm has costs. A probe loses a few percent of the capacity for three to five latencies. Under overload it runs every 5 s,
// or less often if responses take over 0.1 s. Gateways whose clocks differ by more than the latency disturb each other's probes, and
// share the backend unevenly. A backend that other clients overload looks slow by nature, so it has to respond with 503.
//
// # CPULimiter
//
// Work for this process queues in sockets and in Go's run queue. The number of requests in flight does not show that, because most
// of them may be waiting for a disk or a service. CPULimiter therefore limits the run queue, by admitting requests in rounds. It has no
// overload mode to enter or leave, because a round takes only microseconds while a core is free. Requests that do not fit into a
// round wait, and under heavy load the newest usually go next.
//
// A round admits 4 to 64 requests for each core, and fewer if they are costly. One turn in eight goes to the request that has waited
// longest. While long computations keep all cores busy, as in a flood of sign-ins, a node admits about 2,000 requests a second for each
// core. /status shows the limits and the refused requests under "crowds". There the node has the name "node", and its limit is the size
// of a round.
//
// A round ends when a byte that the gateway sends to itself through the kernel arrives (schedulerBacklogProbe in package edge). By then
// the process has run the goroutines that were ready. Neither a slow disk nor a slow service therefore looks like overload. The cost is
// that requests which wait only for the disk are not limited, and that long computations on all cores make rounds slow.
//
// A request waits for up to two seconds, before its access token is checked and its body is read. Waiting is better than an immediate
// rejection: a rejection costs the node up to half as much as a normal response, and a client that waits sends no further request. The
// cost is that some requests take two seconds under overload.
package limit
