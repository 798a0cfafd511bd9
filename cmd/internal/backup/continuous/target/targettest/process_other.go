//go:build !linux

package targettest

import "syscall"

func killOnThreadExit() *syscall.SysProcAttr { return nil }
