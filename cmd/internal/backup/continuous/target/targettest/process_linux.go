package targettest

import "syscall"

// killOnThreadExit keeps a server from outliving tests that time out or panic.
func killOnThreadExit() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
