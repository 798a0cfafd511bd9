package accounts

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/user"
)

func newUserResetFactorsCommand(e program.CommandEnvironment) *cobra.Command {
	c := newAccountCommand(e, "reset-factors", "remove an account's second factors and recovery codes, and end its sessions",
		"%s (%s) has no second factor now, and its sessions have ended\n")
	c.Long = "reset-factors is for a user who has lost all factors and recovery codes. Afterwards the password alone signs in, " +
		"so first make sure that the account's owner is the one who wants this."
	return c
}

func newUserReencryptFactorsCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: "reencrypt-factors", Short: "encrypt the secrets of all time-based codes with the first key of user.factor_keys",
		Long: "reencrypt-factors completes a change of user.factor_keys. Run it when all nodes of the user module " +
			"have the same first key. If it succeeds, you can remove the other keys.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var reencrypted, unreadable int
			for r, more := (user.ReencryptFactorsRequest{}), true; more; more = r.Cursor != "" {
				var page user.ReencryptFactorsReply
				if err := finder.Post(c, e, "/user/reencrypt-factors", r, &page); err != nil {
					return err
				}
				reencrypted += page.Reencrypted
				unreadable += page.Unreadable
				r.Cursor = page.NextCursor
			}
			if unreadable > 0 {
				return fmt.Errorf("secrets encrypted again: %d; secrets that no key decrypts: %d; put their key back into user.factor_keys",
					reencrypted, unreadable)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "secrets encrypted again: %d; only the first key is needed now\n", reencrypted)
			return err
		},
	}
	finder.AddFlags(c)
	return c
}

func writeFactors(w io.Writer, factors user.FactorList) error {
	table := terminal.NewTable("FACTOR", "NAME", "ADDED", "LAST USED")
	for _, f := range factors.Items {
		used := terminal.Dash
		if !f.UsedAt.IsZero() {
			used = terminal.Timestamp(f.UsedAt)
		}
		table.Row(f.Kind, f.Name, terminal.Timestamp(f.CreatedAt), used)
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	if err := table.Print(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nrecovery codes left: %d\n", factors.RecoveryCodesLeft)
	return err
}
