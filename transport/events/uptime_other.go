//go:build !linux

package events

import "time"

// uptime is unavailable on this system. So a sleep of the machine counts as a jump of its clock, and old data expires an hour later.
func uptime() time.Duration { return 0 }
