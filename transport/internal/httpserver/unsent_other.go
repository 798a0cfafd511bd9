//go:build !linux && !darwin

package httpserver

import "net"

// limitUnsent does nothing on this system.
func limitUnsent(net.Conn) {}
