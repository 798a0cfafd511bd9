package delivery

import (
	"syscall"
	"time"
)

// uptime returns the machine's uptime in whole seconds, including the time that it has slept. It returns 0 if that is unavailable.
func uptime() time.Duration {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 0
	}
	return time.Duration(info.Uptime) * time.Second
}
