package cmdutil

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/transport/balance"
)

// StartAdvice returns advice on how to start a module that no node runs. The addresses in it come from the member list.
func StartAdvice(c *cobra.Command, l admin.MemberList, module, dataDir string) string {
	switch start := admin.SuggestStartCommand(l, c.Root().Name(), module, dataDir, !c.Flags().Changed("data-dir")); {
	case start.Home != "":
		return fmt.Sprintf("start node %s again, which has its data: %s", start.Home, start.Command)
	case start.OnOtherMachine:
		return start.Command + "   (prints the command for the machine that will run it)"
	default:
		return "run it: " + start.Command
	}
}

// StartAdvice returns a function that calls [StartAdvice] with the member list of a running node, if there is one.
func (f *NodeFinder) StartAdvice(c *cobra.Command, e program.Environment) func(module string) string {
	return func(module string) string {
		var l admin.MemberList
		all, err := f.FindAll(c, e, true)
		if err == nil {
			_ = all.Nodes[0].Get(c.Context(), "/members", &l) // If this fails, the advice has no address.
		}
		return StartAdvice(c, l, module, all.DataDir)
	}
}

// RestoredAccessAdvice warns that older data of the user module can bring back revoked access, and lists the commands that revoke it
// again. It returns "" if user is not among the modules.
func RestoredAccessAdvice(c *cobra.Command, p program.Program, modules ...string) string {
	return TextIf(p.HasModule("user") && slices.Contains(modules, "user"), fmt.Sprintf(`
Access that has ended since the time of this data can come back: sessions, revoked API keys, deleted accounts, removed roles, old
passwords and unexpired links. A gateway refuses only the tokens and keys whose end it remembers.
When the nodes run, end all sessions, and review the admins, the accounts and the keys:
  holon user sign-out --everybody%[1]s
  holon user ls --role admin%[1]s
  holon user ls%[1]s
  holon apikey ls%[1]s
Revoke single keys by their ID. Or revoke all keys, including those that programs still need:
  holon apikey revoke --all%[1]s
`, NodeFlagsAsTyped(c)))
}

// NodeFlagsAsTyped returns the flags that the user gave to find the node, for use in a suggested command. Each begins with a space.
func NodeFlagsAsTyped(c *cobra.Command) (line string) {
	for _, name := range []string{"data-dir", "config", "admin"} {
		if f := c.Flags().Lookup(name); f != nil && f.Changed {
			line += " --" + name + " " + terminal.ShellQuote(f.Value.String())
		}
	}
	return line
}

// WritePulledVersions prints the versions that a node's canary guard has taken out of service, each with the command that retries it.
func WritePulledVersions(w io.Writer, node string, all admin.PulledVersions) {
	for _, p := range all {
		fmt.Fprintf(w, "\nnode %s pulled %s\n  → when it is fixed: %s\n", node, terminal.Printable(PulledVersionText(p)), terminal.Printable(admin.CanaryRetryCommand("holon", p)))
	}
}

// PulledVersionText says which version a canary guard has taken out of service, when, and why.
func PulledVersionText(p balance.Pull) string {
	return fmt.Sprintf("%s at %s: %s", admin.DescribePulledVersion(p), p.At.UTC().Format(time.RFC3339), p.Why)
}
