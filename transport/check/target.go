package check

import (
	"net/url"
	"strings"
	"time"
)

// Target is whom to ask, and how.
type Target struct {
	// Address is host:port.
	Address string
	// TLS says that it speaks HTTPS.
	TLS bool
	// HTTP is a path that answers 2xx when all is well; where it is "", a connection is enough.
	HTTP string
	// GRPC asks grpc.health.v1 instead, about GRPCService or, where that is "", about the whole server.
	GRPC        bool
	GRPCService string
	// Every is the time between two checks.
	Every time.Duration
	// Rise is after how many good ones in a row an instance is passing, Fall after how many bad ones it is failing.
	Rise, Fall int
}

// ValidPath reports whether a path can be asked for, with a query or without. Two slashes at its beginning would make a host of what
// follows.
func ValidPath(p string) bool {
	if !strings.HasPrefix(p, "/") || strings.HasPrefix(p, "//") || strings.ContainsFunc(p, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) {
		return false
	}
	_, err := url.ParseRequestURI(p)
	return err == nil
}

// Health is what checks have found of an instance.
type Health struct {
	// Status is Passing, Failing or Unknown.
	Status string
	// Reason says why it is failing.
	Reason string
	// Since is when the status became so.
	Since time.Time
}

// How an instance is.
const (
	Passing = "passing"
	Failing = "failing"
	// Unknown is what nobody has checked yet.
	Unknown = "unknown"
)
