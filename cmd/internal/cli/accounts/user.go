package accounts

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/order"
	"holon/modules/runtime/kernel"
	"holon/modules/user"
	"holon/transport/contract"
)

func newUserCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "user", Short: "manage accounts, their sessions and roles, and the signing keys"},
		newUserListCommand(e), newUserFindCommand(e), newUserSuspendCommand(e), newUserUnsuspendCommand(e), newUserImportCommand(e),
		newUserPromoteCommand(e), newUserDemoteCommand(e), newUserRolesCommand(e),
		newUserSetPasswordCommand(e), newUserSessionsCommand(e), newUserSignOutCommand(e), newUserRotateKeysCommand(e),
		newUserSendResetCommand(e), newUserVerifyCommand(e), newUserMailCommand(e), newUserResendCommand(e),
		newUserResetFactorsCommand(e), newUserReencryptFactorsCommand(e))
}

func newUserListCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var role string
	c := &cobra.Command{
		Use: "ls", Short: "list the accounts with their roles", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var all []user.User
			for r, more := (user.ListRequest{Limit: contract.MaxPageLimit}), true; more; more = r.Cursor != "" {
				var page user.Page
				if err := finder.Post(c, e, "/user/list", r, &page); err != nil {
					return err
				}
				for _, u := range page.Items {
					if role == "" || slices.Contains(u.Roles, role) {
						all = append(all, u)
					}
				}
				r.Cursor = page.NextCursor
			}
			if output == "json" {
				items := make([]any, len(all))
				for i, u := range all {
					items[i] = accountJSON(e.Program, u, user.FactorList{})
				}
				return terminal.PrintJSON(c, map[string]any{"items": items})
			}
			return writeAccounts(c.OutOrStdout(), all...)
		},
	}
	c.Flags().StringVar(&role, "role", "", "only the accounts with this role, such as admin")
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func newUserFindCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "find EMAIL", Short: "show the account that has an address, with its second factors", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var u user.User
			if err := finder.Post(c, e, "/user/find", user.FindRequest{Email: args[0]}, &u); err != nil {
				return err
			}
			var factors user.FactorList
			if u.HasSecondFactor {
				if err := finder.Post(c, e, "/user/factors", user.FindRequest{Email: args[0]}, &factors); err != nil {
					return err
				}
			}
			if output == "json" {
				return terminal.PrintJSON(c, accountJSON(e.Program, u, factors))
			}
			if err := writeAccounts(c.OutOrStdout(), u); err != nil || !u.HasSecondFactor {
				return err
			}
			return writeFactors(c.OutOrStdout(), factors)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// accountJSON returns an account as the commands print it. It has order totals only in a program with the example shop.
func accountJSON(p program.Program, u user.User, factors user.FactorList) any {
	type account struct {
		user.User
		Factors user.FactorList `json:"factors,omitzero"`
	}
	if kernel.IsPublished(p.Modules, order.WasCreated) {
		return account{u, factors}
	}
	return struct {
		account
		// These hide the fields of User.
		OrderCount  struct{} `json:"order_count,omitzero"`
		OrderTotals struct{} `json:"order_totals,omitzero"`
	}{account: account{u, factors}}
}

func writeAccounts(w io.Writer, accounts ...user.User) error {
	table := terminal.NewTable("ID", "EMAIL", "ROLES", "CREATED", "STATE")
	for _, u := range accounts {
		state := cmdutil.TextIf(u.Suspended, "suspended, ") + cmdutil.TextIf(!u.EmailVerified, "not ") + "verified" +
			cmdutil.TextIf(u.PendingEmail != "", ", "+u.PendingEmail+" pending")
		table.Row(u.ID, u.Email, cmp.Or(strings.Join(u.Roles, ", "), terminal.Dash), terminal.Timestamp(u.CreatedAt), state)
	}
	return table.Print(w)
}

func newUserSuspendCommand(e program.CommandEnvironment) *cobra.Command {
	return newAccountCommand(e, "suspend", "block an account's sign-in, sessions and API keys, within 5 s on all nodes",
		"%s (%s) is suspended; this takes effect everywhere within 5 s\n")
}

func newUserUnsuspendCommand(e program.CommandEnvironment) *cobra.Command {
	return newAccountCommand(e, "unsuspend", "let a suspended account sign in and use its API keys again", "%s (%s) is no longer suspended\n")
}

func newUserRotateKeysCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: "rotate-keys", Short: "sign new tokens with the next key; issued tokens stay valid",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var set user.KeySet
			if err := finder.Post(c, e, "/user/rotate-keys", nil, &set); err != nil {
				return err
			}
			for _, k := range set.Keys {
				if _, err := fmt.Fprintf(c.OutOrStdout(), "%-8s  %s  since %s\n", k.State, k.ID, k.CreatedAt.Format(time.RFC3339)); err != nil {
					return err
				}
			}
			return nil
		},
	}
	finder.AddFlags(c)
	return c
}

// newAccountCommand builds a subcommand whose only argument is an account's email address. The subcommand posts {"email": ADDRESS} to
// the admin endpoint /user/NAME. On success it prints successFormat, filled in with the address and the account's ID.
func newAccountCommand(e program.CommandEnvironment, name, shortHelp, successFormat string) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: name + " EMAIL", Short: shortHelp, Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var u user.User
			if err := finder.Post(c, e, "/user/"+name, user.AddressRequest{Email: args[0]}, &u); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), successFormat, u.Email, u.ID)
			return err
		},
	}
	finder.AddFlags(c)
	return c
}
