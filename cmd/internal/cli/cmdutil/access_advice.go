package cmdutil

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"holon/cmd/internal/program"
)

// RestoredAccessAdvice says which ended access can come back when the data of these modules goes back in time, and how to end it. It is empty
// if user is not among them.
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
