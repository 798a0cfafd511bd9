// Package bench measures the throughput on PostgreSQL of the real holon binary, and of programs that a team would write. It compares the
// results with the program in ./peer, which does the same work without holon. The package has only benchmarks and tests, and
// needs Linux and an installed PostgreSQL. Run it in this folder:
//
//	go test -run '^$' -bench . -timeout 1h
//
// The benchmarks are in usual_test.go and bench_test.go. Each starts a system (systems_test.go), puts load on it (load_generator_test.go),
// and records the CPU time and SQL statements that it uses (resource_usage_test.go). A summary table is printed at the end (report_test.go).
// docs/performance.md has the results. Only Orders//pgbouncer needs PgBouncer. BenchmarkJobs (jobs_test.go), BenchmarkFlows
// (flows_test.go) and the proof TestWaitingRuns (waiting_runs_test.go) describe their own methods. So do BenchmarkFirstReads and
// BenchmarkFirstSales (first_modules_test.go), which measure the program of docs/first-modules.md, and BenchmarkModuleGRPC
// (module_grpc_test.go), which needs no database.
//
// # A usual schema
//
// BenchmarkUsual is the main comparison. holon (./usual) and net/http with pgxpool and River (./peer) run the same schema and SQL
// (./shop), with time defaults, updated_at triggers, foreign keys and RETURNING id. The tables are analysed, and start with 2,000
// customers, 2,000 products and 10,000 orders. A dashboard stays connected under its own role, and runs a query each second.
//
// Both programs have a pool of 16 connections, and 1 ms to the server. Each keeps its default isolation level: SERIALIZABLE for holon,
// and READ COMMITTED for the peer. Select a row by its name, as in -bench Usual/orders:
//
//   - "orders": a transaction reads a customer and a product, inserts the order and its line, lowers the stock, and adds an event or
//     a job. Its handler reads the order, and updates the customer's sums exactly once.
//   - "hot-default": half of the orders are for five products. In "hot-read-committed", holon's module declares that level.
//   - "counter": each request updates the same row, outside a transaction.
//   - "reads": each request runs a random one of ten queries: lookups, joins, lists and sums.
//   - "key-shared": each request stores a review, and an event handler updates the product's rating with now(). The row compares holon
//     with itself: reviews of one product, which is one event key, with reviews that are "spread" over 2,000. Only in this row does
//     the module declare modules.SharedCommits. "key-undeclared" is the same comparison without the declaration.
//
// The client repeats no request. "failed" is the number of error responses in a round, which count in p99-ms but not in the rate.
// "conflicts" are the server's serialization failures and deadlocks, and "retries" are the transactions that holon ran again. After each
// round, the stored rows or the counter must match the responses, and all sums and stocks must match the rows.
//
// # The systems of the other benchmarks
//
//   - "peer" (./peer) uses net/http, pgx and the job queue River, with 24 connections, 300 workers and 20 ms between fetches. It verifies
//     each bearer token once. It writes the idempotency key, the order and the job in one transaction, one statement after the other. A
//     worker counts each order once, in one statement. The peer guarantees less than holon, as its package comment says.
//   - "team-exec-one" (./team) is a handler module with the peer's routes and statements, and a subscriber with one UPDATE. It uses
//     storage.ExecOne and modules.SharedCommits, which let holon batch the writes.
//   - "built-in" is holon with its modules order and user. "files" is the same on SQLite, and "direct" the same without a pooler.
//   - ./ledger is the program of BenchmarkHandler. Its event handler runs a SELECT and an UPDATE, without storage.Tally or ExecOne. It
//     processes a backlog of 5,000 events, each with its own event key, and counts its own runs.
//
// # Method
//
// The load comes from 64 connections, divided among all nodes. Each sends its next request as soon as it has a response. Each order
// belongs to a random one of 2,000 users, and except in Usual has a random idempotency key. An order is finished when it is in its user's
// sums. The clock stops at the last effect, and each user's sums must then be exact.
//
// The systems take turns, each on new data, in 3 rounds of 5 s for orders and 3 s for other loads. A reported ratio is the median of the
// rounds' ratios, which can differ by a third or more. Use 5 rounds for the published figures of Usual and "team-exec-one". Sustained,
// Handler and Idle run one round.
//
// The nodes, PostgreSQL, the client and the delay share the machine, so on 2 cores more nodes cannot be faster. PostgreSQL 15 runs with
// fsync=on and 512 MB of shared buffers, and holon has its default settings. The metric other-cores is the CPU use of other programs,
// including PgBouncer. Distrust a run in which it exceeds 0.2.
//
// "1ms" adds a delay to each round trip to PostgreSQL, through a proxy in the client's process. On a busy machine the proxy adds more
// than 1 ms, and delay-ms reports what it added to a ping during the load. The proxy also uses CPU time for each round trip, which counts
// against a system with many round trips. The metric x-peer-by-cpu leaves the proxy out, and compares the CPU time of node and server.
//
// With the proxy, statements are counted on the wire (wire_counts_test.go). The count includes BEGIN, COMMIT, SET, failed statements and
// the program's background work. Without the proxy, it comes from pg_stat_statements, which misses holon's BEGIN and COMMIT. The
// statements of an idle node are all that the server logs. runs/event counts the calls of the event handler's first statement, whether
// committed or not. It misses a run in which that statement failed or was never sent. The share of effects within 1 s comes from
// holon_event_lag_seconds.
//
// # Environment variables
//
//   - HOLON_BENCH_SECONDS is the length of each load. For BenchmarkHandler it is the backlog in thousands of events.
//   - HOLON_BENCH_ROUNDS is the number of rounds.
//   - HOLON_BENCH_RUNS is the number of runs in BenchmarkFlows and TestWaitingRuns.
//   - HOLON_BENCH_FINISHED is the number of runs that warm up the node of TestWaitingRuns.
//   - HOLON_BENCH_ALONE=1 skips the systems that holon is compared with.
//   - HOLON_BENCH_PROFILE names a folder for CPU and allocation profiles of the first node. It also lists the statements that took the
//     most time. BenchmarkFlows only lists the statements: profile it with -cpuprofile.
//   - HOLON_TEST_BINARY names a holon binary to measure instead of building one. The other programs are always built from the source.
package bench
