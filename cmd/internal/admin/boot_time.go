package admin

import (
	"time"

	"github.com/google/uuid"
)

// BootTime is when a process was started: its boot id is made then and has the time in it.
func BootTime(boot string) time.Time {
	id, err := uuid.Parse(boot)
	if err != nil || id.Version() != 7 {
		return time.Time{}
	}
	return time.Unix(id.Time().UnixTime()).UTC()
}
