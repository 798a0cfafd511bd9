package program

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
)

// CommandEnvironment holds everything that a command gets from its process. Commands use it instead of package os, so that tests can
// replace it.
type CommandEnvironment struct {
	Program  Program
	In       io.Reader
	Out, Err io.Writer
	Env      []string
	// HidePayloads keeps commands from showing the payloads of events. The commands then omit the admin token from their requests, and
	// a node returns no payloads without that token.
	HidePayloads bool
	// OwnsProcess is true if the program is alone in its process. A node then sets the globals of slog, log and otel, and exports the
	// metrics of Prometheus's default registry. It is false in tests, which run several nodes in one process.
	OwnsProcess bool
	// Embedded is true for a node that runs inside another application. Such a node leaves the process to that application: its
	// signals, its garbage collector, its service manager and all globals.
	Embedded bool
	// Log receives the node's log, if it is not nil. Otherwise the log is written to Err.
	Log *slog.Logger
	// NetworkFaults injects network faults. It is nil unless the command "holon chaos" has started this node.
	NetworkFaults NetworkFaultInjector
}

// NetworkFaultInjector simulates delays and partitions in a node's traffic with other nodes. The command "holon chaos" uses it to
// inject network faults. Package trust declares the same interface.
type NetworkFaultInjector interface {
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
