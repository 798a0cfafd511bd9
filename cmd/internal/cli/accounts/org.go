package accounts

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/org"
	"holon/transport/contract"
)

const personHelp = "PERSON is the address or the ID of an account, or ISSUER|SUBJECT for a user of an external issuer."

func newOrgCommand(e program.CommandEnvironment) *cobra.Command {
	c := cmdutil.CommandGroup(&cobra.Command{Use: "org", Short: "manage organisations, their members and their host names"},
		newOrgListCommand(e), newOrgShowCommand(e), newOrgCreateCommand(e),
		newOrgAddCommand(e), newOrgRemoveCommand(e), newOrgHostsCommand(e), newOrgSecondFactorCommand(e))
	if !e.Program.HasOrgModule() {
		return cmdutil.Disable(c, "needs holon's module org, which this program does not have: add orgfx.Module() to its modules")
	}
	return c
}

// newOrgSubcommand completes c. fetch gets the reply from a node, and write prints it unless the output is JSON.
func newOrgSubcommand[Reply any](e program.CommandEnvironment, c *cobra.Command,
	fetch func(post postFunc, args []string) (Reply, error), write func(io.Writer, Reply) error,
) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	c.Args = cmdutil.ArgsFromUsage
	c.RunE = func(c *cobra.Command, args []string) error {
		reply, err := fetch(func(request, reply any) error { return finder.Post(c, e, "/org/"+c.Name(), request, reply) }, args)
		if err != nil {
			return err
		}
		if output == "json" {
			return terminal.PrintJSON(c, reply)
		}
		return write(c.OutOrStdout(), reply)
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// postFunc sends a request to the admin endpoint of the running subcommand.
type postFunc func(request, reply any) error

func newOrgListCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{Use: "ls", Short: "list the organisations, with the numbers of their members and owners"}
	return newOrgSubcommand(e, c, fetchAllOrgs, writeOrgs)
}

func fetchAllOrgs(post postFunc, _ []string) (org.List[org.Summary], error) {
	all := org.List[org.Summary]{Items: []org.Summary{}}
	for r, more := (contract.PageRequest{Limit: contract.MaxPageLimit}), true; more; more = r.Cursor != "" {
		var page contract.Page[org.Summary]
		if err := post(r, &page); err != nil {
			return all, err
		}
		all.Items = append(all.Items, page.Items...)
		r.Cursor = page.NextCursor
	}
	return all, nil
}

func writeOrgs(w io.Writer, all org.List[org.Summary]) error {
	table := terminal.NewTable("ID", "NAME", "MEMBERS", "OWNERS")
	for _, o := range all.Items {
		advice := cmdutil.TextIf(o.Owners == 0, " (add one with org add ID PERSON --role owner)")
		table.Row(o.ID, o.Name, strconv.Itoa(o.Members), strconv.Itoa(o.Owners)+advice)
	}
	return table.Print(w)
}

func newOrgShowCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{Use: "show ID", Short: "show an organisation with its host names and members"}
	return newOrgSubcommand(e, c, fetchOrg, writeOrg)
}

func fetchOrg(post postFunc, args []string) (all org.Details, err error) {
	for more := true; more; more = all.NextCursor != "" {
		var page org.Details
		if err := post(org.ShowRequest{Org: args[0], Cursor: all.NextCursor}, &page); err != nil {
			return all, err
		}
		page.Members = append(all.Members, page.Members...)
		all = page
	}
	return all, nil
}

func writeOrg(w io.Writer, o org.Details) error {
	requirement := cmdutil.TextIf(o.RequireSecondFactor, "members need a second factor\n")
	if _, err := fmt.Fprintf(w, "%s (%s)\nhost names: %s\n%s\n", o.Name, o.ID, joinOrNone(o.Hosts), requirement); err != nil {
		return err
	}
	table := terminal.NewTable("MEMBER", "EMAIL", "ROLES")
	for _, m := range o.Members {
		table.Row(m.User, cmp.Or(m.Email, terminal.Dash), cmp.Or(strings.Join(m.Roles, ", "), terminal.Dash))
	}
	return table.Print(w)
}

func newOrgCreateCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "create NAME PERSON", Short: "create an organisation whose owner is a person", Long: personHelp,
		Example: `  holon org create "Northern Clinic" ada@example.com`,
	}
	return newOrgSubcommand(e, c, func(post postFunc, args []string) (o org.Details, err error) {
		err = post(org.CreateForRequest{Name: args[0], Owner: args[1]}, &o)
		return o, err
	}, writeOrg)
}

func newOrgAddCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "add ID PERSON", Short: "add a member without an invitation, or give a member further roles", Long: personHelp,
		Example: "  holon org add ID ada@example.com --role owner",
	}
	roles := c.Flags().StringSlice("role", nil, "roles to give, separated by commas or in several flags")
	return newOrgSubcommand(e, c, func(post postFunc, args []string) (m org.Member, err error) {
		err = post(org.PersonRequest{Org: args[0], Person: args[1], Roles: *roles}, &m)
		return m, err
	}, func(w io.Writer, m org.Member) error {
		_, err := fmt.Fprintf(w, "%s is a member; roles: %s\n", cmp.Or(m.Email, m.User), joinOrNone(m.Roles))
		return err
	})
}

func newOrgRemoveCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{Use: "remove ID PERSON", Short: "remove a member, within 5 s on all nodes", Long: personHelp}
	return newOrgSubcommand(e, c, func(post postFunc, args []string) (m org.Member, err error) {
		err = post(org.PersonRequest{Org: args[0], Person: args[1]}, &m)
		return m, err
	}, func(w io.Writer, m org.Member) error {
		_, err := fmt.Fprintf(w, "%s is no longer a member; this takes effect everywhere within 5 s\n", cmp.Or(m.Email, m.User))
		return err
	})
}

func newOrgHostsCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "hosts ID", Short: "show, add or remove the host names of an organisation",
		Example: "  holon org hosts ID --add portal.clinic.example",
	}
	var r org.HostsRequest
	c.Flags().StringSliceVar(&r.Add, "add", nil, "host names to add, separated by commas or in several flags")
	c.Flags().StringSliceVar(&r.Remove, "remove", nil, "host names to remove")
	return newOrgSubcommand(e, c, func(post postFunc, args []string) (hosts org.List[string], err error) {
		r.Org = args[0]
		err = post(r, &hosts)
		return hosts, err
	}, func(w io.Writer, hosts org.List[string]) error {
		_, err := fmt.Fprintf(w, "host names: %s\n", joinOrNone(hosts.Items))
		return err
	})
}

func newOrgSecondFactorCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "require-second-factor ID", Short: "admit only members who have signed in with a second factor, within 5 s on all nodes",
		Example: "  holon org require-second-factor ID --off",
	}
	isOff := c.Flags().Bool("off", false, "admit members without a second factor again")
	return newOrgSubcommand(e, c, func(post postFunc, args []string) (org.SecondFactorRequest, error) {
		r := org.SecondFactorRequest{Org: args[0], IsRequired: !*isOff}
		return r, post(r, &struct{}{})
	}, func(w io.Writer, r org.SecondFactorRequest) error {
		text := "members need no second factor"
		if r.IsRequired {
			text = "members need a second factor; this takes effect everywhere within 5 s"
		}
		_, err := fmt.Fprintln(w, text)
		return err
	})
}

func joinOrNone(names []string) string { return cmp.Or(strings.Join(names, ", "), "none") }
