package targettest

import "syscall"

// killOnThreadExit makes the kernel kill the server when the thread that started it ends. So no server outlives a test that times out
// or panics.
func killOnThreadExit() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
