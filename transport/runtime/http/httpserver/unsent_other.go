//go:build !linux && !darwin

package httpserver

import "net"

// limitUnsentBytes does nothing on this system.
func limitUnsentBytes(net.Conn) {}
