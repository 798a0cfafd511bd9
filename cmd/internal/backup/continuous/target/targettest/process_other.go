//go:build !linux

package targettest

import "syscall"

func endWithThread() *syscall.SysProcAttr { return nil }
