package program

import (
	"context"
	"io"
	"net"
	"strings"
)

// Environment is the program and what it gets from outside, so that a test can be both.
type Environment struct {
	Program  Program
	In       io.Reader
	Out, Err io.Writer
	Env      []string
	// HidePayloads has commands look as somebody who may not read the token of a node: they are shown no payloads.
	HidePayloads bool
	// OwnsProcess says that the program is alone in its process, so that a node may set the globals of slog, log and otel, and export the
	// default metrics. Tests run several nodes in one process.
	OwnsProcess bool
	// Links is nil, except in a node of holon chaos.
	Links Links
}

// Links delay and cut a node's traffic with other nodes. Package trust has the same interface.
type Links interface {
	// Connect returns the connection that dial opens to another node's address.
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	// Drops reports whether gossip packets from this address are lost.
	Drops(from net.Addr) bool
}

// Getenv returns the value of an environment variable, empty where there is none.
func Getenv(env []string, name string) string {
	for _, e := range env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}
