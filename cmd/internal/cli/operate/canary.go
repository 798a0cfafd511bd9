package operate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/balance"
)

func NewCanary(e program.Environment) *cobra.Command {
	return cmdutil.Group(&cobra.Command{Use: "canary", Short: "show the versions of guarded routes and modules, or give a pulled one another try"},
		newCanaryLs(e), newCanaryRetry(e))
}

// canaryList is what `holon canary ls -o json` prints.
type canaryList struct {
	Items   []nodeGuard           `json:"items"`
	Missing []cmdutil.MissingNode `json:"missing,omitempty"`
}

type nodeGuard struct {
	Node string `json:"node"`
	balance.GuardState
}

func newCanaryLs(e program.Environment) *cobra.Command {
	var t cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list the versions of guarded routes and modules, and why one was pulled",
		Long: "ls lists each version of the guarded routes and modules, with its requests and failures. A guard pulls a version that fails\n" +
			"clearly more than another: it loses its traffic. Each calling node judges by itself, so ls asks every node of the cluster,\n" +
			"and names those that do not answer.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			answers, err := cmdutil.SendToAllNodes(c, e, &t, func(n admin.Client, prefix string, l *admin.GuardList) error {
				return n.Get(c.Context(), prefix+"/canary", l)
			})
			if err != nil {
				return err
			}
			l := canaryListOf(answers)
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			return l.writeTo(c.OutOrStdout())
		},
	}
	t.AddFlags(c)
	output.AddFlag(c)
	return c
}

func canaryListOf(answers []cmdutil.NodeResponse[admin.GuardList]) canaryList {
	l := canaryList{Items: []nodeGuard{}}
	for _, a := range answers {
		if a.Err != nil {
			l.Missing = append(l.Missing, a.Missing())
		}
		for _, g := range a.Reply.Items {
			l.Items = append(l.Items, nodeGuard{a.Node, g})
		}
	}
	slices.SortStableFunc(l.Items, func(a, b nodeGuard) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind)) })
	return l
}

func (l canaryList) writeTo(w io.Writer) error {
	defer cmdutil.WriteMissingNodes(w, l.Missing)
	if len(l.Items) == 0 {
		_, err := fmt.Fprintln(w, "no guards; set guard: true on a route with weights, or name a module in guarded_modules")
		return err
	}
	t := terminal.NewTable("NAME", "KIND", "NODE", "VERSION", "REQUESTS", "FAILURES", "STATE")
	for _, g := range l.Items {
		if len(g.Versions) == 0 {
			t.Row(g.Name, g.Kind, g.Node, terminal.Dash, terminal.Dash, terminal.Dash, "no version to judge")
		}
		for _, v := range g.Versions {
			t.Row(g.Name, g.Kind, g.Node, cmdutil.OrDash(v.Version), fmt.Sprint(v.Requests), fmt.Sprint(v.Failures), cmp.Or(cmdutil.TextIf(!v.Pulled.IsZero(), "PULLED"), "ok"))
		}
	}
	if err := t.Print(w); err != nil {
		return err
	}
	for _, g := range l.Items {
		cmdutil.WritePulledVersions(w, g.Node, admin.CurrentPulls([]balance.GuardState{g.GuardState}))
	}
	return nil
}

// canaryRetried is what `holon canary retry -o json` prints.
type canaryRetried struct {
	Ended   []nodePull            `json:"ended"`
	Missing []cmdutil.MissingNode `json:"missing,omitempty"`
}

type nodePull struct {
	Node string `json:"node"`
	balance.Pull
}

func newCanaryRetry(e program.Environment) *cobra.Command {
	var t cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "retry NAME [VERSION]", Short: "give a pulled version of a route or module its traffic back",
		Long: "retry gives a pulled version its traffic back, on every node of the cluster. The guard judges it afresh, and pulls it again if it\n" +
			"still fails. Without a VERSION it takes all pulled versions of the route or module. It fails if a node does not answer.",
		Example: "  holon canary retry shop 1.1.0",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			order := admin.CanaryRetryRequest{Name: args[0], Version: strings.Join(args[1:], "")}
			answers, err := cmdutil.SendToAllNodes(c, e, &t, func(n admin.Client, prefix string, r *admin.CanaryRetryReply) error {
				return n.PostWithTimeout(c.Context(), admin.RequestTimeout, prefix+"/canary/retry", order, r)
			})
			if err != nil {
				return err
			}
			r, failure := canaryRetriedOf(order, answers)
			if output == "json" {
				return cmp.Or(terminal.PrintJSON(c, r), failure)
			}
			w := c.OutOrStdout()
			for _, p := range r.Ended {
				fmt.Fprintf(w, "node %s sends requests to %s again\n", p.Node, terminal.Printable(admin.DescribePulledVersion(p.Pull)))
			}
			if len(r.Ended) == 0 && failure == nil {
				fmt.Fprintf(w, "no node has pulled %s, so nothing has changed\n", terminal.Printable(cmp.Or(cmdutil.TextIf(order.Version != "", "version "+order.Version), "a version")+" of "+order.Name))
			}
			cmdutil.WriteMissingNodes(w, r.Missing)
			return failure
		},
	}
	t.AddFlags(c)
	output.AddFlag(c)
	return c
}

// canaryRetriedOf sums the answers up. Not every node has every guard and version, so an unknown one fails only if no node knows it.
// A node of an older release has no guards, and is no failure.
func canaryRetriedOf(order admin.CanaryRetryRequest, answers []cmdutil.NodeResponse[admin.CanaryRetryReply]) (canaryRetried, error) {
	r := canaryRetried{Ended: []nodePull{}}
	unknown := exit.Errorf("holon canary ls", "no node guards a route or module named %q", order.Name)
	var known bool
	var failed []string
	for _, a := range answers {
		switch refusal, _ := errors.AsType[*admin.ResponseError](a.Err); {
		case a.Err == nil:
			known = true
			for _, p := range a.Reply.EndedPulls {
				r.Ended = append(r.Ended, nodePull{a.Node, p})
			}
		case refusal != nil && refusal.Code == "no_such_guard":
		case refusal != nil && refusal.Code == "no_such_version":
			unknown = a.Err
		default:
			m := a.Missing()
			if r.Missing = append(r.Missing, m); !m.TooOld {
				failed = append(failed, a.Node)
			}
		}
	}
	switch {
	case len(failed) > 0:
		return r, exit.Errorf("holon members shows how the nodes are; then type this command again",
			"the version may still be pulled on %s: %s", terminal.Plural(len(failed), "node", "nodes"), strings.Join(failed, ", "))
	case !known:
		return r, unknown
	default:
		return r, nil
	}
}
