package check

import (
	"net/url"
	"strings"
	"time"
)

// Target describes where and how to probe an instance.
type Target struct {
	// Address is host:port.
	Address string
	// TLS is true if the instance uses HTTPS.
	TLS bool
	// HTTP is a path that responds with 2xx while the instance is healthy. If it is "" and GRPC is false, the probe only opens a TCP
	// connection.
	HTTP string
	// GRPC makes the probe use the gRPC health protocol (grpc.health.v1). It checks GRPCService, or the whole server if GRPCService is
	// "".
	GRPC        bool
	GRPCService string
	// Every is the interval between two probes.
	Every time.Duration
	// Rise is how many consecutive successes make an instance pass, and Fall how many consecutive failures make it fail.
	Rise, Fall int
}

// ValidPath reports whether p is a valid value for Target.HTTP: an absolute path with an optional query. It must not start with two
// slashes, which would introduce a host.
func ValidPath(p string) bool {
	if !strings.HasPrefix(p, "/") || strings.HasPrefix(p, "//") || strings.ContainsFunc(p, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) {
		return false
	}
	_, err := url.ParseRequestURI(p)
	return err == nil
}

// Health is the result of an instance's health checks.
type Health struct {
	// Status is Passing, Failing or Unknown.
	Status string
	// Reason says why the health checks fail, if Status is Failing.
	Reason string
	// Since is when Status last changed.
	Since time.Time
}

// The values of Health.Status.
const (
	Passing = "passing"
	Failing = "failing"
	// Unknown means that the probes have not decided yet.
	Unknown = "unknown"
)
