//go:build !linux

package admin

import "os"

// isLocalProcess reports whether the node's recorded process ID is its ID here. Without PID namespaces, that holds for every node on
// this host. Containers run in a virtual machine, which has another host name.
func (c Client) isLocalProcess() bool {
	host, _ := os.Hostname()
	return c.PID > 0 && c.recordedHost() == host && ProcessExists(c.PID)
}

// sharesNetwork is always true, because only Linux has network namespaces.
func sharesNetwork(int) bool { return true }
