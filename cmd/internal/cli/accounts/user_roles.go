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

func newUserPromoteCommand(e program.CommandEnvironment) *cobra.Command {
	return newAccountCommand(e, "promote", "make an account an admin, from its next sign-in on",
		"%s (%s) is an admin from the next sign-in on\n")
}

func newUserDemoteCommand(e program.CommandEnvironment) *cobra.Command {
	return newAccountCommand(e, "demote", "remove the admin role from an account, within 5 s on all nodes",
		"%s (%s) is no longer an admin; this takes effect everywhere within 5 s\n")
}

func newUserRolesCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var r user.AssignRolesRequest
	c := &cobra.Command{
		Use: "roles EMAIL", Short: "show, add or remove the roles of an account",
		Long: "roles prints the roles of an account. --add and --remove change them first; the program must declare the roles.\n\n" +
			"An added role applies from the next sign-in or token refresh. A removed role ends on all nodes within 5 s. For the role admin, " +
			"use holon user promote and holon user demote.",
		Example: "  holon user roles ada@example.com --add editor --remove guest",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			r.Email = args[0]
			var u user.User
			if err := finder.Post(c, e, "/user/roles", r, &u); err != nil {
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
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}
