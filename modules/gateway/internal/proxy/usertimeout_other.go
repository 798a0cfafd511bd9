//go:build !linux

package proxy

import (
	"net"
	"time"
)

// setTCPUserTimeout does nothing on this system. TCP keep-alive and pings detect a dead connection.
func setTCPUserTimeout(net.Conn, time.Duration) {}
