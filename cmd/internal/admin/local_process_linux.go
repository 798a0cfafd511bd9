package admin

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
)

// isLocalProcess reports whether the process that has the node's recorded ID here holds the node's lock. It returns false if the system
// does not say.
func (c Client) isLocalProcess() bool {
	// /proc shows the IDs of the PID namespace that mounted it, which may not be this process's.
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) || c.PID <= 0 {
		return false
	}
	var lock syscall.Stat_t
	if syscall.Stat(filepath.Join(c.nodeDir, LockFile), &lock) != nil {
		return false
	}
	// Unlike a process's open files, the list of locks is readable for every user. Its device numbers are not compared, because they
	// differ from those of stat on Btrfs and overlayfs.
	locks, _ := os.ReadFile("/proc/locks")
	return regexp.MustCompile(fmt.Sprintf(`(?m)^\d+: FLOCK +ADVISORY +WRITE +%d \w+:\w+:%d `, c.PID, lock.Ino)).Match(locks)
}

// sharesNetwork returns false if a process is known to have another loopback interface than this one. Its admin port is then out of
// reach even if it is well.
func sharesNetwork(pid int) bool {
	own, ownErr := os.Readlink("/proc/self/ns/net")
	other, otherErr := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	return ownErr != nil || otherErr != nil || own == other
}
