//go:build !linux && !darwin

package httpserver

import "net"

// boundUnsent has nothing to say to this system.
func limitUnsent(net.Conn) {}
