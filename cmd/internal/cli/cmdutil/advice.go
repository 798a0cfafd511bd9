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
	"holon/transport/runtime/peers/balance"
)

// ModuleStartAdvice suggests a command that starts a module which is not running on any node. It takes the addresses for that command from
// the list of cluster members.
func ModuleStartAdvice(c *cobra.Command, l admin.MemberList, module, dataDir string) string {
	switch start := admin.SuggestStartCommand(l, c.Root().Name(), module, dataDir, !c.Flags().Changed("data-dir")); {
	case start.Home != "":
		return fmt.Sprintf("start node %s again, which has its data: %s", start.Home, start.Command)
	case start.OnOtherMachine:
		return start.Command + "   (prints the command for the machine that will run it)"
	default:
		return "run it: " + start.Command
	}
}

// ModuleStartAdviser returns a function that suggests a command to start a given module. The function fetches the cluster's addresses from a
// running node, if there is one.
func (f *NodeFinder) ModuleStartAdviser(c *cobra.Command, e program.CommandEnvironment) func(module string) string {
	return func(module string) string {
		var l admin.MemberList
		all, err := f.FindAll(c, e, true)
		if err == nil {
			_ = all.Nodes[0].Get(c.Context(), "/members", &l) // If this fails, the advice has no address.
		}
		return ModuleStartAdvice(c, l, module, all.DataDir)
	}
}

// RestoredCredentialsWarning returns a warning for an operator who restores older data of the module "user" or "org". Such data can make
// ended access valid again, so the warning lists the commands that end it. The result is "" if modules includes neither.
func RestoredCredentialsWarning(c *cobra.Command, p program.Program, modules ...string) string {
	flags := NodeFlagsAsTyped(c)
	return TextIf(p.HasModule("user") && slices.Contains(modules, "user"), fmt.Sprintf(restoredAccountsWarning, flags)) +
		TextIf(p.HasOrgModule() && slices.Contains(modules, "org"), fmt.Sprintf(restoredOrgsWarning, flags))
}

const restoredAccountsWarning = `
Access that has ended since the time of this data can come back: sessions, revoked API keys, deleted or suspended accounts, removed
roles, old passwords and unexpired links. A gateway refuses only the tokens and keys whose end it remembers.
Second factors and linked providers are as they were then. Tell your users: a password alone signs in where a factor was added since.
When the nodes run, end all sessions, and review the admins, the accounts and the keys:
  holon user sign-out --everybody%[1]s
  holon user ls --role admin%[1]s
  holon user ls%[1]s
  holon apikey ls%[1]s
Revoke single keys by their ID. Or revoke all keys, including those that programs still need:
  holon apikey revoke --all%[1]s
`

const restoredOrgsWarning = `
Organisations return to the time of this data, with their removed members, former roles, revoked keys and open invitations. Those that
were created since are gone, but their rows stay in each module that is not restored. When the nodes run, tell the owners, and review:
  holon org ls%[1]s
  holon org show ID%[1]s
`

// NodeFlagsAsTyped returns the --data-dir, --config and --admin flags that the user typed, for appending to a suggested command. Each
// flag is preceded by a space.
func NodeFlagsAsTyped(c *cobra.Command) (line string) {
	for _, name := range []string{"data-dir", "config", "admin"} {
		if f := c.Flags().Lookup(name); f != nil && f.Changed {
			line += " --" + name + " " + terminal.ShellQuote(f.Value.String())
		}
	}
	return line
}

// WriteFailingVersions prints the versions of routes and modules that a node has stopped using because they failed too often. For each
// version, it prints the command that sends traffic to it again.
func WriteFailingVersions(w io.Writer, node string, all admin.PulledCanaryVersions) {
	for _, p := range all {
		fmt.Fprintf(w, "\nnode %s pulled %s\n  → when it is fixed: %s\n", node, terminal.Printable(FormatFailingVersion(p)), terminal.Printable(admin.CanaryRetryCommand("holon", p)))
	}
}

// FormatFailingVersion describes a version that a node has stopped using because it failed too often. The text has the version, the time
// and the reason.
func FormatFailingVersion(p balance.Pull) string {
	return fmt.Sprintf("%s at %s: %s", admin.DescribeCanaryVersion(p), p.At.UTC().Format(time.RFC3339), p.Why)
}
