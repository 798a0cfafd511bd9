package accounts

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/user"
)

func newPromote(e program.Environment) *cobra.Command {
	return addressCommand(e, "promote", "make the account with this email address an admin, from its next sign-in on",
		"%s (%s) is an admin from the next sign-in on\n")
}

func newDemote(e program.Environment) *cobra.Command {
	return addressCommand(e, "demote", "take the admin role from an account; it takes effect everywhere within 5 s",
		"%s (%s) is no longer an admin; this takes effect everywhere within 5 s\n")
}

func newRoles(e program.Environment) *cobra.Command {
	t := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var r user.AssignRolesRequest
	c := &cobra.Command{
		Use: "roles EMAIL", Short: "show the roles of an account, or add and remove roles that the program declares",
		Long: "roles prints the roles of an account after the change, if any. A new role applies from the next sign-in or refresh on.\n" +
			"A removed role ends everywhere within 5 s. For the role admin, use holon user promote and holon user demote.",
		Example: "  holon user roles ada@example.com --add editor --remove guest",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			r.Email = args[0]
			var u user.User
			if err := t.Post(c, e, "/user/roles", r, &u); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, map[string]any{"id": u.ID, "email": u.Email, "roles": append([]string{}, u.Roles...)})
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "roles of %s (%s): %s\n", u.Email, u.ID, cmp.Or(strings.Join(u.Roles, ", "), "none"))
			return err
		},
	}
	c.Flags().StringSliceVar(&r.Add, "add", nil, "roles to add, separated by commas or in several flags")
	c.Flags().StringSliceVar(&r.Remove, "remove", nil, "roles to remove")
	t.AddFlags(c)
	output.AddFlag(c)
	return c
}
