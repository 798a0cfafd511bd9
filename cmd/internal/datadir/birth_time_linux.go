package datadir

import (
	"time"

	"golang.org/x/sys/unix"
)

// BirthTime returns when a folder was created, which tells it from a copy. The result is zero if the file system does not record that.
func BirthTime(dir string) time.Time {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_BTIME, &s) != nil || s.Mask&unix.STATX_BTIME == 0 || s.Btime.Sec == 0 {
		return time.Time{}
	}
	return time.Unix(s.Btime.Sec, int64(s.Btime.Nsec)).UTC()
}
