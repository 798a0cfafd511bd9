//go:build !linux

package delivery

import "time"

// uptime returns 0, because the machine's uptime is unavailable on this system. Clock therefore takes a sleep of the machine for a
// clock jump, and old data expires an hour late.
func uptime() time.Duration { return 0 }
