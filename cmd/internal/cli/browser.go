package cli

import (
	"context"
	"net"
	"os/exec"
	"runtime"
	"syscall"

	"holon/cmd/internal/program"
)

// browserOf returns the program that opens an address in the browser of whoever sits here, "" where nobody does. A browser for the
// terminal is none: it would take the terminal away.
func browserOf(env []string) string {
	opener := "xdg-open"
	switch {
	case program.Lookup(env, "SSH_CONNECTION") != "":
		return ""
	case runtime.GOOS == "darwin":
		opener = "open"
	case program.Lookup(env, "DISPLAY") == "" && program.Lookup(env, "WAYLAND_DISPLAY") == "":
		return ""
	}
	path, err := exec.LookPath(opener)
	if err != nil {
		return ""
	}
	return path
}

// open has a browser open an address and does not wait for it: the first window of some browsers keeps their process until it is closed.
// The shell leaves it to the system, in a session of its own, so that neither Ctrl-C here nor the end of this process ends it.
func open(ctx context.Context, opener, address string) error {
	c := exec.CommandContext(ctx, "/bin/sh", "-c", `"$0" "$1" &`, opener, address)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return c.Run()
}

func portOf(address string) string {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return port
}
