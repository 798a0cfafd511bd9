package operate

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/contract"
	"holon/transport/trust"
)

func NewToken(e program.Environment) *cobra.Command {
	return cmdutil.Group(&cobra.Command{Use: "token", Short: "let nodes of other machines join the cluster"},
		newTokenCreate(e), newTokenList(e), newTokenRevoke(e))
}

// defaultTokenTTL is time enough to go to the other machine.
const defaultTokenTTL = time.Hour

// NewTokenReply is what token create prints as JSON.
type NewTokenReply struct {
	Token string `json:"token"`
	// ID names it in token ls and token revoke.
	ID string `json:"id"`
	trust.Invitation
	// Join is the gossip address of a node here, empty where none runs.
	Join string `json:"join,omitempty"`
}

func newTokenCreate(e program.Environment) *cobra.Command {
	var output terminal.OutputFormat
	ttl, invitation := cmdutil.DaysDuration(defaultTokenTTL), trust.Invitation{Uses: 1}
	c := &cobra.Command{
		Use: "create -m MODULES", Short: "create a token for a new node, and print the command to type there",
		Long: "create makes a token for a node on another machine. The node uses it at its first start only, to get a certificate for these\n" +
			"modules. It may start with fewer of them, or with -m none, and get the others by holon move.\n" +
			"Use the data dir where the cluster was started: it has the key of the cluster's authority.",
		Example: "  holon token create -m order\n" +
			"  holon token create -m gateway --uses 18 --ttl 2h        one token for many machines",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			if err := withoutSecret(c, s, "needs no tokens", joinBySecret); err != nil {
				return err
			}
			if c.Flags().Lookup("modules").Changed {
				invitation.Modules = s.Placed
			}
			if len(invitation.Modules) == 0 {
				return exit.UsageError(c, "create needs the modules that the node is to run: -m "+strings.Join(e.Program.Names(), ",")+" or some of them")
			}
			if ttl <= 0 || invitation.Uses < 1 {
				return exit.UsageError(c, "--ttl and --uses must be more than 0")
			}
			a, err := signing(s.Config.Data.Dir)
			if err != nil {
				return err
			}
			now := time.Now()
			invitation.Until = now.Add(time.Duration(ttl)).UTC().Truncate(time.Second)
			token := a.NewToken()
			if err = credentials.InvitationsOf(s.Config.Data.Dir).Add(token, invitation, now); err == nil {
				err = auditTokens(s.Config.Data.Dir, "token created", token.ID())
			}
			if err != nil {
				return fmt.Errorf("keep the token: %w", err)
			}
			reply := NewTokenReply{Token: token.String(), ID: token.ID(), Invitation: invitation, Join: gossipHere(c.Context(), e.Program, s.Config.Data.Dir)}
			if output == "json" {
				return terminal.PrintJSON(c, reply)
			}
			return reply.write(c.OutOrStdout(), e.Program.Name)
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

// gossipHere is where a node of a data dir is found by others: one that other machines reach, if there is any; empty where none runs.
func gossipHere(ctx context.Context, p program.Program, dataDir string) (at string) {
	recorded, err := admin.RecordedNodes(p, dataDir)
	if err != nil {
		return ""
	}
	for _, n := range admin.RespondingNodes(ctx, recorded) {
		var now admin.NodeStatus
		if n.Get(ctx, "/status", &now) == nil && (at == "" || terminal.IsLoopback(at)) {
			at = now.Addresses["gossip"]
		}
	}
	return at
}

// write prints what to type on the other machine.
func (r *NewTokenReply) write(w io.Writer, program string) error {
	nodes, used := "One node", "once"
	if r.Uses > 1 {
		nodes, used = fmt.Sprintf("%d nodes", r.Uses), "each once"
	}
	join := r.Join
	if host, port, err := net.SplitHostPort(join); err == nil && port == "7946" {
		join = host
	}
	note := ""
	switch {
	case join == "":
		join, note = "ADDRESS-OF-THIS-MACHINE", "No node runs here now: first start one with --listen IP.\n"
	case terminal.IsLoopback(r.Join):
		note = "The node here listens on loopback only. Start it with --listen IP, so that other machines can reach it.\n"
	}
	modules := strings.Join(r.Modules, ",")
	waiting := "" // before the command, which scripts take from the end
	if !slices.Contains(r.Modules, string(contract.Gateway)) {
		waiting = "With -m none it waits for " + program + " move. "
	}
	_, err := fmt.Fprintf(w, "%s with %s may join, %s, until %s. %sOn its machine:\n  %s run -m %s --listen auto --join %s --token %s\n%s",
		nodes, strings.Join(r.Modules, ", "), used, r.Until.Format(time.RFC3339), waiting, program, modules, join, r.Token, note)
	return err
}
