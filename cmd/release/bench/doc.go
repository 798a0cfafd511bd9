// Package bench holds no code but benchmarks: the real binary on a PostgreSQL server, beside itself on files and beside the
// program in ./peer. It runs on Linux.
//
// docs/performance.md describes the method and the environment variables.
package bench
