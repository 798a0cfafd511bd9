//go:build !linux

package postgres

import "syscall"

// setUserTimeout does nothing, as in libpq: only Linux has the option.
func setUserTimeout(syscall.RawConn, int) error { return nil }
