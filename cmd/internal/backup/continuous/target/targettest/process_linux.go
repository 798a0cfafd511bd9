package targettest

import "syscall"

// endWithThread keeps a server from outliving tests that time out or panic.
func endWithThread() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
