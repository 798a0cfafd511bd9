package accounts

import (
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/modules/user"
)

func NewUser(e program.Environment) *cobra.Command {
	return cmdutil.Group(&cobra.Command{Use: "user", Short: "manage accounts, their sessions and roles, and signing keys"},
		newUserList(e), newPromote(e), newDemote(e), newRoles(e), newSetPassword(e), newSessions(e), newSignOut(e), newRotateKeys(e),
		newSendReset(e), newVerifyEmail(e), newMailList(e))
}

func newPromote(e program.Environment) *cobra.Command {
	t := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: "promote EMAIL", Short: "make the account with this email address an admin, from its next sign-in on",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var u user.User
			if err := t.Post(c, e, "/user/promote", user.PromoteRequest{Email: args[0]}, &u); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s (%s) is an admin from the next sign-in on\n", u.Email, u.ID)
			return err
		},
	}
	t.AddFlags(c)
	return c
}

func newDemote(e program.Environment) *cobra.Command {
	t := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: "demote EMAIL", Short: "take the admin role from an account; it takes effect everywhere within 5 s",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var u user.User
			if err := t.Post(c, e, "/user/demote", user.DemoteRequest{Email: args[0]}, &u); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s (%s) is no longer an admin; this takes effect everywhere within 5 s\n", u.Email, u.ID)
			return err
		},
	}
	t.AddFlags(c)
	return c
}

func newRotateKeys(e program.Environment) *cobra.Command {
	t := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: "rotate-keys", Short: "sign new tokens with the next key; issued tokens stay valid",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var set user.KeySet
			if err := t.Post(c, e, "/user/rotate-keys", nil, &set); err != nil {
				return err
			}
			for _, k := range set.Keys {
				if _, err := fmt.Fprintf(c.OutOrStdout(), "%-8s  %s  since %s\n", k.State, k.ID, k.CreatedAt.Format("2006-01-02T15:04:05Z07:00")); err != nil {
					return err
				}
			}
			return nil
		},
	}
	t.AddFlags(c)
	return c
}
