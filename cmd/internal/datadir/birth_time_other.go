//go:build !linux

package datadir

import (
	"time"

	"golang.org/x/sys/unix"
)

// BirthTime returns when a folder was created, which tells it from a copy. The result is zero if the file system does not record that.
func BirthTime(dir string) time.Time {
	var s unix.Stat_t
	if unix.Stat(dir, &s) != nil || s.Btim.Sec <= 0 {
		return time.Time{}
	}
	return time.Unix(s.Btim.Unix()).UTC()
}
