//go:build !linux

package proxy

import (
	"net"
	"time"
)

// limitUnacknowledged does nothing here: TCP keep-alive and pings find a dead connection.
func limitUnacknowledged(net.Conn, time.Duration) {}
