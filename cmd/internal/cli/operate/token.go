package operate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
)

func newTokenCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "token", Short: "manage the tokens with which nodes on other machines join"},
		newTokenCreateCommand(e), newTokenListCommand(e), newTokenRevokeCommand(e))
}

// defaultTokenTTL is how long a join token is valid by default. It leaves the operator enough time to start the new node on another
// machine.
const defaultTokenTTL = time.Hour

// CreatedToken is the result of `holon token create`, and its JSON output.
type CreatedToken struct {
	Token string `json:"token"`
	// ID identifies the token in `holon token ls` and `holon token revoke`.
	ID string `json:"id"`
	trust.Invitation
	// Join is the address for the new node's --join flag: the gossip address of a node that runs in this data dir. It is empty if none
	// is running.
	Join string `json:"join,omitempty"`
}

func newTokenCreateCommand(e program.CommandEnvironment) *cobra.Command {
	var output terminal.OutputFormat
	ttl, invitation := cmdutil.DurationFlag(defaultTokenTTL), trust.Invitation{Uses: 1}
	c := &cobra.Command{
		Use: "create -m MODULES", Short: "create a token for a new node, and print its start command",
		Long: "create makes a join token for a node on another machine, and prints the command that starts that node. Use the data dir where " +
			"the cluster was started: it has the key of the cluster's authority.\n\n" +
			"The node uses the token only at its first start, to get a certificate for the modules in -m. It may start with fewer of them, or " +
			"with -m none, and get the others by holon move.",
		Example: "  holon token create -m order\n" +
			"  holon token create -m gateway --uses 18 --ttl 2h    # one token for many machines",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := loadSettingsRequiringCA(c, e, "needs no tokens", hintJoinWithSecret)
			if err != nil {
				return err
			}
			if c.Flags().Lookup("modules").Changed {
				// The settings are valid, so the list fails only if it is "none".
				invitation.Modules, _ = parseModuleList(s, strings.Join(slices.Sorted(slices.Values(s.Config.Modules)), ","))
			}
			if len(invitation.Modules) == 0 {
				return exit.UsageError(c, "create needs the modules that the node is to run: -m "+strings.Join(s.ClusterModules(), ",")+" or some of them")
			}
			if ttl <= 0 || invitation.Uses < 1 {
				return exit.UsageError(c, "--ttl and --uses must be more than 0")
			}
			a, err := readCAWithPrivateKey(s.Config.Data.Dir)
			if err != nil {
				return err
			}
			now := time.Now()
			invitation.Until = now.Add(time.Duration(ttl)).UTC().Truncate(time.Second)
			token := a.NewToken()
			if err = credentials.JoinTokenStore(s.Config.Data.Dir).Add(token, invitation, now); err == nil {
				err = auditTokenAction(s.Config.Data.Dir, "token created", token.ID())
			}
			if err != nil {
				return fmt.Errorf("cannot save the token: %w", err)
			}
			reply := CreatedToken{Token: token.String(), ID: token.ID(), Invitation: invitation, Join: localGossipAddress(c.Context(), e.Program, s.Config.Data.Dir)}
			if output == "json" {
				return terminal.PrintJSON(c, reply)
			}
			if s.EmbeddedModules != nil {
				fmt.Fprintln(c.OutOrStdout(), settings.ExplainFlags("The command below is holon run with -m, --listen, --join and --token.", nil))
			}
			return reply.printJoinCommand(c.OutOrStdout(), e.Program.Name)
		},
	}
	cmdutil.AddDataDirFlags(c)
	modules := c.Flags().Lookup("modules")
	modules.Hidden, modules.Usage = false, "modules that the node may run"
	c.Flags().Var(&ttl, "ttl", "how long the token is valid")
	c.Flags().IntVar(&invitation.Uses, "uses", 1, "how many nodes may join with it")
	c.Flags().BoolVar(&invitation.Operator, "operator", false, "let operators of this node control other nodes, and create admins and API keys")
	output.AddFlag(c)
	return c
}

// localGossipAddress returns the gossip address of a running node of the data dir, or "" if none is running. It prefers an address
// that is not on loopback.
func localGossipAddress(ctx context.Context, p program.Program, dataDir string) (address string) {
	for _, status := range nodeStatuses(ctx, p, dataDir) {
		if address == "" || terminal.IsLoopback(address) {
			address = status.Addresses["gossip"]
		}
	}
	return address
}

// printJoinCommand prints the command with which a new node on another machine joins the cluster, using this token.
func (r *CreatedToken) printJoinCommand(w io.Writer, program string) error {
	nodes, used := "One node", "once"
	if r.Uses > 1 {
		nodes, used = fmt.Sprintf("%d nodes", r.Uses), "each once"
	}
	join := r.Join
	if host, port, err := net.SplitHostPort(join); err == nil && port == "7946" {
		join = host
	}
	warning := ""
	switch {
	case join == "":
		join, warning = "ADDRESS-OF-THIS-MACHINE", "No node runs here now: first start one with --listen IP.\n"
	case terminal.IsLoopback(r.Join):
		warning = "The node here listens on loopback only. Start it with --listen IP, so that other machines can reach it.\n"
	}
	modules := strings.Join(r.Modules, ",")
	// Print this hint before the join command, because scripts expect that command at the end of the output.
	waiting := cmdutil.TextIf(!slices.Contains(r.Modules, string(contract.Gateway)), "With -m none it waits for "+program+" move. ")
	_, err := fmt.Fprintf(w, "%s with %s may join, %s, until %s. %sOn its machine:\n  %s run -m %s --listen auto --join %s --token %s\n%s",
		nodes, strings.Join(r.Modules, ", "), used, r.Until.Format(time.RFC3339), waiting, program, modules, join, r.Token, warning)
	return err
}

// TokenList is the JSON output of `holon token ls` and `holon token revoke`.
type TokenList struct {
	Items []TokenItem `json:"items"`
}

// TokenItem describes a join token, with which a new node enters the cluster. It does not contain the token's secret.
type TokenItem struct {
	trust.TokenInfo
	// Warning is set if a long-lived token will soon stop working, or has recently done so.
	Warning string `json:"warning,omitempty"`
}

// newJoinTokenList converts join tokens for output, and adds a warning to each token that needs the operator's attention.
func newJoinTokenList(tokens []trust.TokenInfo) TokenList {
	l := TokenList{Items: []TokenItem{}}
	for _, t := range tokens {
		l.Items = append(l.Items, TokenItem{t, credentials.TokenWarning(t, time.Now())})
	}
	return l
}

// listTokens returns the join tokens that were created in a data dir. It needs the private key of the certificate authority in that
// data dir.
func listTokens(dir string) ([]trust.TokenInfo, error) {
	a, err := readCAWithPrivateKey(dir)
	if err != nil {
		return nil, err
	}
	return credentials.JoinTokenStore(dir).List(a, time.Now())
}

// loadTokens loads the settings, and returns the data dir and the join tokens that were created in it.
func loadTokens(c *cobra.Command, e program.CommandEnvironment) (dir string, tokens []trust.TokenInfo, err error) {
	s, err := loadSettingsRequiringCA(c, e, "needs no tokens", hintJoinWithSecret)
	if err != nil {
		return "", nil, err
	}
	tokens, err = listTokens(s.Config.Data.Dir)
	return s.Config.Data.Dir, tokens, err
}

func newTokenListCommand(e program.CommandEnvironment) *cobra.Command {
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list the tokens with their state, uses and expiry",
		Long: "ls lists the join tokens that were created in this data dir, the oldest first. That includes tokens that have ended in the last " +
			"30 days. It shows only their IDs, because the data dir does not store the tokens themselves.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			_, tokens, err := loadTokens(c, e)
			if err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, newJoinTokenList(tokens))
			}
			return newJoinTokenList(tokens).print(c.OutOrStdout())
		},
	}
	cmdutil.AddDataDirFlags(c)
	output.AddFlag(c)
	return c
}

func (l TokenList) print(w io.Writer) error {
	if len(l.Items) == 0 {
		_, err := fmt.Fprintln(w, "no tokens\n  → create one with: holon token create -m MODULES")
		return err
	}
	table, warnings := terminal.NewTable("ID", "STATE", "MODULES", "OPERATOR", "USED", "CREATED", "UNTIL"), ""
	for _, t := range l.Items {
		operator := cmp.Or(cmdutil.TextIf(t.Operator, "yes"), "no")
		table.Row(t.ID, t.State, strings.Join(t.Modules, ","), operator, fmt.Sprintf("%d of %d", t.Used, t.Uses),
			t.Created.UTC().Format(time.RFC3339), t.Until.UTC().Format(time.RFC3339))
		if t.Warning != "" {
			warnings += "!! " + t.Warning + "\n"
		}
	}
	if err := table.Print(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, warnings)
	return err
}

func newTokenRevokeCommand(e program.CommandEnvironment) *cobra.Command {
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "revoke ID...", Short: "revoke tokens; nodes that have joined with them stay",
		Long: "revoke disables join tokens at once. Give the ID that holon token ls shows, or the token itself.\n\n" +
			"Nodes that have already joined keep their certificates. holon cluster remove locks them out.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			dir, tokens, err := loadTokens(c, e)
			if err != nil {
				return err
			}
			ids, err := resolveTokenIDs(args, tokens, dir)
			if err != nil {
				return err
			}
			if tokens, err = revokeTokens(dir, ids); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, newJoinTokenList(tokens))
			}
			var out strings.Builder
			for _, t := range tokens {
				fmt.Fprintf(&out, "token %s is revoked\n", t.ID)
				if t.Used > 0 {
					fmt.Fprintf(&out, "  %s joined with it, and may stay: holon cluster remove NODE locks one out\n", terminal.Plural(t.Used, "node has", "nodes have"))
				}
			}
			_, err = io.WriteString(c.OutOrStdout(), out.String())
			return err
		},
	}
	cmdutil.AddDataDirFlags(c)
	output.AddFlag(c)
	return c
}

// resolveTokenIDs returns the ID for each argument, which is either a join token or its ID. It fails if any argument is unknown, so
// that the caller revokes all tokens or none. The error does not quote the argument, which may contain a secret.
func resolveTokenIDs(args []string, tokens []trust.TokenInfo, dir string) (ids []string, err error) {
	for i, id := range args {
		if token, err := trust.ParseToken(id); err == nil {
			id = token.ID()
		}
		if !slices.ContainsFunc(tokens, func(t trust.TokenInfo) bool { return t.ID == id }) {
			return nil, exit.Errorf("holon token ls shows the ids", "nothing was revoked: argument %d is not a token of %s, nor the id of one", i+1, dir)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// revokeTokens revokes the tokens with these IDs, and returns their new state.
func revokeTokens(dir string, ids []string) ([]trust.TokenInfo, error) {
	for _, id := range ids {
		if err := credentials.JoinTokenStore(dir).Revoke(id, time.Now()); err != nil {
			return nil, fmt.Errorf("cannot revoke token %s: %w", id, err)
		}
	}
	if err := auditTokenAction(dir, "token revoked", ids...); err != nil {
		return nil, err
	}
	tokens, err := listTokens(dir)
	return slices.DeleteFunc(tokens, func(t trust.TokenInfo) bool { return !slices.Contains(ids, t.ID) }), err
}

// auditTokenAction writes an audit record of the action for each token.
func auditTokenAction(dir, action string, ids ...string) error {
	for _, id := range ids {
		if err := credentials.AuditTokenAction(dir, action, id); err != nil {
			return fmt.Errorf("%s, but not recorded: %w", action, err)
		}
	}
	return chownCAFilesToDataDirOwner(dir)
}

// auditInvalidatedTokens writes an audit record for each join token that became invalid when the certificate authority was replaced.
// Pass it the tokens as they were before the replacement. It returns a message that lists the invalidated tokens, or "".
func auditInvalidatedTokens(dir string, tokensBeforeRotation []trust.TokenInfo) (string, error) {
	after, err := listTokens(dir)
	if err != nil {
		return "", err
	}
	var lines strings.Builder
	for _, t := range tokensBeforeRotation {
		gone := func(now trust.TokenInfo) bool { return now.ID == t.ID && now.State != trust.TokenValid }
		if t.State != trust.TokenValid || !slices.ContainsFunc(after, gone) {
			continue
		}
		if err := auditTokenAction(dir, "token ended by a new authority", t.ID); err != nil {
			return "", err
		}
		fmt.Fprintf(&lines, "  %s for %s, which had %d of %d uses left until %s\n",
			t.ID, strings.Join(t.Modules, ","), t.Uses-t.Used, t.Uses, t.Until.UTC().Format(time.RFC3339))
	}
	return cmdutil.TextIf(lines.Len() > 0, "These tokens have ended; replace them wherever nodes start with them (holon token create):\n"+lines.String()), nil
}
