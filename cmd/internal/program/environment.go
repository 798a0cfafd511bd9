package program

import (
	"context"
	"io"
	"net"
	"strings"
)

// Environment holds everything that a command gets from its process. Commands use it instead of package os, so that tests can replace
// it.
type Environment struct {
	Program  Program
	In       io.Reader
	Out, Err io.Writer
	Env      []string
	// HidePayloads keeps commands from showing the payloads of events. The commands then run without the node's admin token, which
	// access to payloads requires.
	HidePayloads bool
	// OwnsProcess reports that the program is alone in its process. A node may then set the globals of slog, log and otel, and export
	// the default metrics. It is false in tests, which run several nodes in one process.
	OwnsProcess bool
	// Links injects network faults. It is nil except in a node that holon chaos runs.
	Links Links
}

// Links delays or cuts a node's traffic with other nodes, for holon chaos. Package trust declares the same interface.
type Links interface {
	// Connect opens a connection to another node by calling dial, and applies the current faults to it.
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	// Drops reports whether gossip packets from this address are to be dropped.
	Drops(from net.Addr) bool
}

// Getenv returns the value of a variable in env, or "" if it is not set.
func Getenv(env []string, name string) string {
	for _, e := range env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}
