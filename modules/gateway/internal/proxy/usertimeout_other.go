//go:build !linux

package proxy

import (
	"net"
	"time"
)

// limitUnacknowledged does nothing on this system. TCP keep-alive and pings detect a dead connection.
func limitUnacknowledged(net.Conn, time.Duration) {}
