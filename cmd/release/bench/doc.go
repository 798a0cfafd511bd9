// Package bench measures the throughput on PostgreSQL of the real holon binary, and of a team's own program in ./team. It compares the
// results with the program in ./peer, which does the same work without holon. The package has only benchmarks and their test, and
// needs Linux and an installed PostgreSQL. Run it in this folder:
//
//	go test -run '^$' -bench . -timeout 1h
//
// The benchmarks are in bench_test.go. Each starts a system (systems_test.go), puts load on it (load_generator_test.go), and records
// the CPU time and SQL statements that it uses (resource_usage_test.go). A summary table is printed at the end (report_test.go).
// docs/performance.md describes the method and the environment variables.
package bench
