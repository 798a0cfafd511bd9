// Package check runs periodic health checks of outside services, by HTTP, gRPC or a plain TCP connection. The gateway and the registry
// use it.
//
// A [Checker] (checker.go) schedules the probes of each [Target], and turns their results into a [Health]. A prober (probe.go) makes
// one probe. The package is independent of leases, routes and the cluster: the caller supplies the targets, and decides which of them
// this node probes.
package check
