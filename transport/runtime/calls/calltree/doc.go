// Package calltree helps packages dispatch, web and adapter to record the calls of a request as a callctx.Tree, for the meter.
//
//   - A [Sampler] decides which requests of a route are measured.
//   - [OriginOf] finds the source line and the goroutine of a measured call.
//   - A [Recorder] collects the calls of a handler and encodes them as a report, which [ApplyReport] reads on the caller's node.
//
// Package cmd/internal/node/meter analyses the trees, and docs/split.md shows "holon meter" in use.
//
// docs/reference/meter.md says what counts as a call, and how the report and the forecast are made.
//
// # Which requests are measured
//
// The gateway gives every request a callctx.Journal, which lists the calls of this process for "holon requests". Each route also
// measures some of its requests: 64 in a row, and then up to 20 a second. The other requests pay only a few atomic operations for that
// decision.
//
// Measuring a call takes 3 to 15 µs, which is a lot for a fast route. So after its first 64 requests, a route skips about 2 ms of
// requests for each call of the last measured request. The skipping ends after a second at the latest.
//
// A handler module has a route for each pattern of its ServeMux, and a route with the module's name for all other requests. Under load,
// its patterns share one rate of measured requests.
//
// # How the tree is built
//
// In a measured request, the handler of each call gets its own journal. When the call ends, that journal becomes a branch of the
// caller's tree. The tree therefore does not depend on where the modules run, and a call that outlives its handler is in no tree. A
// journal stops measuring when its tree is taken, so a stream or a goroutine that keeps the context pays nothing more.
//
//   - A handler in the same process learns from the context that it is measured, and returns its calls directly.
//   - A handler on another node learns it from a field in the call's header. Its report is a frame before the reply, in the same write.
//   - For an http.Handler on any node, the gateway sets the header X-Holon-Measured, which the handler does not see. The report is a
//     response header, which the gateway removes.
//
// A report includes the handler's duration, so the caller can compute the network's share without comparing clocks. A call is marked
// Unseen if its node sends no report. The same applies if the report is invalid, is larger than 64 KiB, or has more than 1 KiB of text
// for one call.
//
// # Parallel calls
//
// In one process, calls from several goroutines are often too fast to overlap, so their times do not show that they are parallel. A
// measured call therefore walks up its stack to find its goroutine, which also yields its file and line. A call counts as waiting for
// every earlier call that has ended, unless the two come from different goroutines that the handler has started.
//
// So goroutines that take turns count as parallel too, and their forecast is too low. That happens with errgroup.SetLimit, and with two
// groups of goroutines if the handler makes no call between the groups. A call that the handler makes while its goroutines run may count
// as one more call in a row.
//
// The stack walk is most of the meter's cost. As long as no handler of a route has made two calls, the route skips the walk for each
// handler's first call in 15 of 16 measured requests (see [Brief]).
//
// # Memory
//
// A journal keeps 128 calls. After that it keeps only the first call of each further method, up to 256 calls, and counts the others. A
// route keeps 81 trees: 64 of successful requests, 16 of failed requests, and the largest. They take about 15 KB, and 10 to 15 KB more
// for each further call of a request. That is about 5 MiB if all trees are full.
package calltree
