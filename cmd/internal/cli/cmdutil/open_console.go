package cmdutil

import (
	"context"
	"net/url"
	"os/exec"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// ConsoleURL is where a browser finds the console of a node. Unless it is only to look, the address has a code that is good once.
func ConsoleURL(c *cobra.Command, n admin.Client, look bool) (string, error) {
	if terminal.IsSocketPath(n.AdminAddr) {
		return "", exit.Errorf("start the node with a port for it: --admin-addr 127.0.0.1:7948", "the admin port of node %s is a Unix socket, which browsers cannot open", n.Name)
	}
	page := terminal.URL("http", n.AdminAddr) + admin.ConsolePath
	if look {
		return page, nil
	}
	if n.Token == "" {
		return "", exit.Errorf("name its data dir with --data-dir, or only look: holon console --look --admin "+n.AdminAddr,
			"the token of node %s is not in this data dir", n.Name)
	}
	var code admin.ConsoleCode
	if err := n.Post(c.Context(), "/console/code", admin.ConsoleCodeRequest{User: admin.UserName()}, &code); err != nil {
		return "", err
	}
	return page + "#" + url.Values{"code": {code.Code}}.Encode(), nil
}

// BrowserOpener returns the program that opens an address in the browser of whoever sits here, "" where nobody does. A browser for the
// terminal is none: it would take the terminal away.
func BrowserOpener(env []string) string {
	opener := "xdg-open"
	switch {
	case program.Getenv(env, "SSH_CONNECTION") != "":
		return ""
	case runtime.GOOS == "darwin":
		opener = "open"
	case program.Getenv(env, "DISPLAY") == "" && program.Getenv(env, "WAYLAND_DISPLAY") == "":
		return ""
	}
	path, err := exec.LookPath(opener)
	if err != nil {
		return ""
	}
	return path
}

// OpenBrowser has a browser open an address and does not wait for it: the first window of some browsers keeps their process until it is closed.
// The shell leaves it to the system, in a session of its own, so that neither Ctrl-C here nor the end of this process ends it.
func OpenBrowser(ctx context.Context, opener, address string) error {
	c := exec.CommandContext(ctx, "/bin/sh", "-c", `"$0" "$1" &`, opener, address)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return c.Run()
}
