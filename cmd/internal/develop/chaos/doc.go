// Package chaos runs a program as several processes under a load and under seeded faults, and reports what breaks.
//
// faults.go says which faults a placement has, and plan.go puts them in an order. run.go makes one run on a fleet, while load.go sends the
// requests and failures.go collects those that fail. settle.go waits for nodes and events. narrow.go makes more runs to name a cause.
package chaos
