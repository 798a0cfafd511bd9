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

// ConsoleURL returns the address of a node's console. Unless readOnly is set, the address includes a sign-in code that works once.
func ConsoleURL(c *cobra.Command, n admin.Client, readOnly bool) (string, error) {
	if terminal.IsSocketPath(n.AdminAddr) {
		return "", exit.Errorf("start the node with a port for it: --admin-addr 127.0.0.1:7948", "the admin port of node %s is a Unix socket, which browsers cannot open", n.Name)
	}
	page := terminal.URL("http", n.AdminAddr) + admin.ConsolePath
	if readOnly {
		return page, nil
	}
	if n.Token == "" {
		return "", exit.Errorf("name its data dir with --data-dir, or open the console read-only: holon console --look --admin "+n.AdminAddr,
			"the token of node %s is not in this data dir", n.Name)
	}
	var code admin.ConsoleSignInCode
	if err := n.Post(c.Context(), "/console/code", admin.ConsoleSignInCodeRequest{User: admin.UserName()}, &code); err != nil {
		return "", err
	}
	return page + "#" + url.Values{"code": {code.Code}}.Encode(), nil
}

// OpenBrowser opens an address in the user's graphical browser, and reports whether it could start one. It never starts a text browser,
// which would take over the terminal.
//
// It does not wait, because the process of some browsers lasts until their first window is closed. The browser runs in a session of its own,
// so that neither Ctrl-C nor the exit of this process ends it.
func OpenBrowser(ctx context.Context, env []string, address string) bool {
	opener, hasDisplay := "xdg-open", program.Getenv(env, "DISPLAY") != "" || program.Getenv(env, "WAYLAND_DISPLAY") != ""
	if runtime.GOOS == "darwin" {
		opener, hasDisplay = "open", true
	}
	path, err := exec.LookPath(opener)
	if err != nil || !hasDisplay || program.Getenv(env, "SSH_CONNECTION") != "" {
		return false
	}
	c := exec.CommandContext(ctx, "/bin/sh", "-c", `"$0" "$1" &`, path, address)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return c.Run() == nil
}
