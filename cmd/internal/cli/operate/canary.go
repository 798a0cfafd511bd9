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
	"holon/transport/runtime/peers/balance"
)

func newCanaryCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "canary", Short: "show guarded versions, or send traffic to a pulled version again"},
		newCanaryListCommand(e), newCanaryRetryCommand(e))
}

// canaryList is the result of `holon canary ls`, and its JSON output.
type canaryList struct {
	Items   []nodeCanaryState     `json:"items"`
	Missing []cmdutil.MissingNode `json:"missing,omitempty"`
}

// nodeCanaryState is one node's comparison of the failure rates of a route's or module's versions. The node stops sending traffic to a
// version that fails clearly more often than the others.
type nodeCanaryState struct {
	Node string `json:"node"`
	balance.GuardState
}

func newCanaryListCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list the versions of guarded routes and modules, and why one was pulled",
		Long: "ls lists each version of the guarded routes and modules, with its requests and failures. A guard pulls a version that fails " +
			"clearly more often than another: that version gets no more traffic.\n\n" +
			"Each calling node decides by itself, so ls reads all nodes of the cluster. It names the nodes that do not respond.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			responses, err := cmdutil.SendToAllNodes(c, e, &finder, func(n admin.Client, prefix string, l *admin.CanaryStatusList) error {
				return n.Get(c.Context(), prefix+"/canary", l)
			})
			if err != nil {
				return err
			}
			l := mergeCanaryStates(responses)
			if output == "json" {
				err = terminal.PrintJSON(c, l)
			} else {
				err = l.print(c.OutOrStdout())
			}
			if err == nil && len(l.Items) == 0 && cmdutil.LacksResponse(responses) {
				return cmdutil.NoResponseError("guards", "")
			}
			return err
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// mergeCanaryStates combines the nodes' responses into the result of `holon canary ls`, sorted by name and kind. Nodes that returned an
// error are listed as missing.
func mergeCanaryStates(responses []cmdutil.NodeResponse[admin.CanaryStatusList]) canaryList {
	l := canaryList{Items: []nodeCanaryState{}}
	for _, a := range responses {
		if a.Err != nil {
			l.Missing = append(l.Missing, a.AsMissingNode())
		}
		for _, g := range a.Reply.Items {
			l.Items = append(l.Items, nodeCanaryState{a.Node, g})
		}
	}
	slices.SortStableFunc(l.Items, func(a, b nodeCanaryState) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	return l
}

func (l canaryList) print(w io.Writer) error {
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
		cmdutil.WriteFailingVersions(w, g.Node, admin.ListPulledCanaryVersions([]balance.GuardState{g.GuardState}))
	}
	return nil
}

// canaryRetryResult is the result of `holon canary retry`, and its JSON output.
type canaryRetryResult struct {
	Ended   []failingVersionOnNode `json:"ended"`
	Missing []cmdutil.MissingNode  `json:"missing,omitempty"`
}

// failingVersionOnNode is a version of a route or module that one node had taken out of use, because the version failed too often.
type failingVersionOnNode struct {
	Node string `json:"node"`
	balance.Pull
}

func newCanaryRetryCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "retry NAME [VERSION]", Short: "send traffic to a pulled version of a route or module again",
		Long: "retry sends traffic to a pulled version again, on every node of the cluster. The guard starts to count anew, and pulls the " +
			"version again if it still fails.\n\n" +
			"Without VERSION, retry applies to all pulled versions of the route or module. The command fails if a node does not respond.",
		Example: "  holon canary retry shop 1.1.0",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			req := admin.CanaryRetryRequest{Name: args[0], Version: strings.Join(args[1:], "")}
			responses, err := cmdutil.SendToAllNodes(c, e, &finder, func(n admin.Client, prefix string, r *admin.CanaryRetryReply) error {
				return n.PostWithTimeout(c.Context(), admin.RequestTimeout, prefix+"/canary/retry", req, r)
			})
			if err != nil {
				return err
			}
			r, failure := mergeCanaryRetryResponses(req, responses)
			if output == "json" {
				return cmp.Or(terminal.PrintJSON(c, r), failure)
			}
			w := c.OutOrStdout()
			for _, p := range r.Ended {
				fmt.Fprintf(w, "node %s sends requests to %s again\n", p.Node, terminal.Printable(admin.DescribeCanaryVersion(p.Pull)))
			}
			if len(r.Ended) == 0 && failure == nil {
				fmt.Fprintf(w, "no node has pulled %s, so nothing has changed\n", terminal.Printable(cmp.Or(cmdutil.TextIf(req.Version != "", "version "+req.Version), "a version")+" of "+req.Name))
			}
			cmdutil.WriteMissingNodes(w, r.Missing)
			return failure
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// mergeCanaryRetryResponses combines the nodes' responses into the result of `holon canary retry`. It also returns an error if the retry
// failed.
//
// An unknown route, module or version is an error only if every node reports it as unknown. A node whose release lacks the canary
// feature does not count as a failure.
func mergeCanaryRetryResponses(req admin.CanaryRetryRequest, responses []cmdutil.NodeResponse[admin.CanaryRetryReply]) (canaryRetryResult, error) {
	r := canaryRetryResult{Ended: []failingVersionOnNode{}}
	notFoundErr := exit.Errorf("holon canary ls", "no node guards a route or module named %q", req.Name)
	var found bool
	var failed []string
	for _, a := range responses {
		switch responseErr, _ := errors.AsType[*admin.ResponseError](a.Err); {
		case a.Err == nil:
			found = true
			for _, p := range a.Reply.EndedPulls {
				r.Ended = append(r.Ended, failingVersionOnNode{a.Node, p})
			}
		case responseErr != nil && responseErr.Code == "no_such_guard":
		case responseErr != nil && responseErr.Code == "no_such_version":
			notFoundErr = a.Err
		default:
			r.Missing = append(r.Missing, a.AsMissingNode())
			failed = append(failed, a.Node)
		}
	}
	switch {
	case len(failed) > 0:
		return r, exit.Errorf("check the nodes with holon members, then repeat the command",
			"the version may still be pulled on %s: %s", terminal.Plural(len(failed), "node", "nodes"), strings.Join(failed, ", "))
	case !found:
		return r, notFoundErr
	default:
		return r, nil
	}
}
