package accounts

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
)

func newUserSessionsCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "sessions EMAIL", Short: "list the sessions of an account, the most recently used first",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var l user.SessionList
			if err := finder.Post(c, e, "/user/sessions", user.FindRequest{Email: args[0]}, &l); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			if len(l.Items) == 0 {
				_, err := fmt.Fprintf(c.OutOrStdout(), "%s has no sessions\n", args[0])
				return err
			}
			table := terminal.NewTable("ID", "SIGNED IN", "LAST USED", "FROM", "EXPIRES")
			for _, s := range l.Items {
				table.Row(s.ID, terminal.Timestamp(s.CreatedAt), terminal.Timestamp(s.UsedAt), cmp.Or(s.Client, "-"), terminal.Timestamp(s.ExpiresAt))
			}
			return table.Print(c.OutOrStdout())
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func newUserSignOutCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var r user.SignOutRequest
	c := &cobra.Command{
		Use: "sign-out [EMAIL]", Short: "end the sessions of one account or of all, within 5 s on all nodes",
		Long: "sign-out ends the sessions of an account, with their access tokens and refresh tokens. Passwords and API keys stay valid, so the " +
			"user can sign in again.",
		Example: "  holon user sign-out ada@example.com\n" +
			"  holon user sign-out ada@example.com --session ID\n" +
			"  holon user sign-out --everybody",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var done string
			switch oneSession := c.Flags().Changed("session"); {
			case r.Everybody && len(args) == 0 && !oneSession:
				done = "all sessions of all accounts have ended"
			case r.Everybody || len(args) == 0:
				return exit.UsageError(c, "sign-out needs either an email address or --everybody alone")
			case oneSession && r.Session == "":
				return exit.UsageError(c, "--session is empty: holon user sessions EMAIL shows the IDs")
			case oneSession:
				r.Email, done = args[0], "session "+r.Session+" of "+args[0]+" has ended"
			default:
				r.Email, done = args[0], "all sessions of "+args[0]+" have ended"
			}
			if err := finder.Post(c, e, "/user/sign-out", r, &user.EndSessionsReply{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s; this takes effect everywhere within 5 s\n", done)
			return err
		},
	}
	c.Flags().StringVar(&r.Session, "session", "", "end only the session with this ID")
	c.Flags().BoolVar(&r.Everybody, "everybody", false, "end the sessions of all accounts")
	finder.AddFlags(c)
	return c
}
