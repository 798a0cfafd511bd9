package operate

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/wake"
)

func newDrainCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var req admin.DrainNodeRequest
	c := &cobra.Command{
		Use: "drain [NODE]", Short: "prepare a node for a stop; with --exit, also stop it",
		Long: "drain prepares a node for a stop: other nodes choose it last, /readyz returns 503, and it delivers no more events. It still " +
			"serves the requests that reach it. holon undrain ends the drain. With --exit the node then stops, as after SIGTERM.\n\n" +
			"NODE can be any node of the cluster, also on another machine. Without NODE, drain acts on the only node that runs in the data " +
			"dir.",
		Example: "  holon drain vm-order --dry-run\n  holon drain vm-order --exit",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			n, err := chooseNodeToContact(c, e, &finder, args, &req.Node)
			if err != nil {
				return err
			}
			hasExited := n.WatchForStop()
			var r admin.DrainReply
			if err := n.PostWithTimeout(c.Context(), admin.RequestTimeout, "/drain", req, &r); err != nil {
				return err
			}
			if output == "json" {
				err = terminal.PrintJSON(c, r)
			} else {
				err = writeDrainReport(r, c.OutOrStdout(), req.DrainRequest)
			}
			if err != nil || !req.Exit || req.DryRun {
				return err
			}
			return waitForStop(n, hasExited, c, r, output == "json")
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVar(&req.Exit, "exit", false, "then stop the node, as SIGTERM does")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "only show what would happen")
	return c
}

func newUndrainCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var req admin.DrainNodeRequest
	c := &cobra.Command{
		Use: "undrain [NODE]", Short: "put a drained node back in service", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			n, err := chooseNodeToContact(c, e, &finder, args, &req.Node)
			if err != nil {
				return err
			}
			var r admin.UndrainReply
			if err := n.PostWithTimeout(c.Context(), admin.RequestTimeout, "/undrain", req, &r); err != nil {
				return err
			}
			text := "node %s is back in service\n"
			if !r.WasDraining {
				text = "node %s was not draining\n"
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), text, r.Node)
			return err
		},
	}
	finder.AddFlags(c)
	return c
}

// chooseNodeToContact chooses where to send a command that has an optional NODE argument, such as `holon drain`. It stores that argument, if
// present, in *targetName. There are three cases:
//   - Without the argument, there must be exactly one node to choose.
//   - A named node that runs in the local data dir is contacted directly, unless --admin or --node is set.
//   - Otherwise the finder chooses a node that forwards the request.
func chooseNodeToContact(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, args []string, targetName *string) (admin.Client, error) {
	if len(args) == 0 {
		return finder.Find(c, e, false)
	}
	*targetName = args[0]
	s, err := settings.Load(c, e)
	if err != nil {
		return admin.Client{}, err
	}
	recorded, err := admin.LocalNodeClients(e.Program, s.Config.Data.Dir)
	if err != nil {
		return admin.Client{}, err
	}
	named := slices.DeleteFunc(recorded, func(n admin.Client) bool { return n.Name != args[0] })
	responding := admin.RespondingNodes(c.Context(), named)
	switch {
	case len(responding) == 0 && admin.CheckForHungNodes(named) != nil:
		return admin.Client{}, admin.CheckForHungNodes(named)
	case len(responding) > 0 && finder.AdminAddr == "" && finder.NodeName == "":
		return responding[0], nil
	}
	return finder.Find(c, e, true) // any node will do, because it only forwards the request
}

// writeDrainReport prints what a drain does or would do to each module, the work in progress, and the next command.
func writeDrainReport(r admin.DrainReply, w io.Writer, req admin.DrainRequest) error {
	switch {
	case req.DryRun && req.Exit:
		fmt.Fprintf(w, "node %s would drain and stop\n", r.Node)
	case req.DryRun:
		fmt.Fprintf(w, "node %s would still serve requests, but be chosen last, fail /readyz and deliver no events\n", r.Node)
	case req.Exit:
		fmt.Fprintf(w, "node %s drains and stops\n", r.Node)
	default:
		fmt.Fprintf(w, "node %s is draining: it still serves requests, but is chosen last, fails /readyz and delivers no events\n", r.Node)
	}
	t := terminal.NewTable()
	for _, m := range r.Modules {
		if len(m.OtherNodes) > 0 {
			t.Row("  "+m.Module, "goes on with "+strings.Join(m.OtherNodes, ", "))
			continue
		}
		text := "is ready on no other node: " + lastInstanceDrainNotice(req)
		if len(m.NeededBy) > 0 {
			text += "; " + strings.Join(m.NeededBy, ", ") + " need" + cmdutil.TextIf(len(m.NeededBy) == 1, "s") + " it"
		}
		t.Row("  "+m.Module, text)
	}
	t.Row("  in flight", terminal.Plural(r.Requests, "request", "requests")+", "+terminal.Plural(r.Calls, "call", "calls")+" of other nodes")
	for _, b := range r.Backlog {
		t.Row("  waits here", fmt.Sprintf("%s for %s, %d parked", terminal.Plural(b.Open, "event", "events"), b.Subscriber, b.Parked))
	}
	if err := t.Print(w); err != nil || req.Exit {
		return err
	}
	next := "holon undrain " + r.Node + "   (or stop it: holon drain " + r.Node + " --exit)"
	if req.DryRun {
		next = "holon drain " + r.Node
	}
	_, err := fmt.Fprintf(w, "  → %s\n", next)
	return err
}

// lastInstanceDrainNotice says what draining a node means for a module that is available only on that node.
func lastInstanceDrainNotice(req admin.DrainRequest) string {
	switch {
	case req.Exit && req.DryRun:
		return "it would be unavailable until this node, or another, runs it again"
	case req.Exit:
		return "it is unavailable until this node, or another, runs it again"
	default:
		return "it keeps running here until this node stops"
	}
}

// waitForStop waits until the drained node has stopped, and prints that unless quiet is set.
func waitForStop(client admin.Client, hasExited func() bool, c *cobra.Command, r admin.DrainReply, quiet bool) error {
	ctx, cancel := context.WithTimeout(c.Context(), node.StopTimeout+maxLBGrace)
	defer cancel()
	for !hasStopped(ctx, client, hasExited, r) {
		if wake.Sleep(ctx, 100*time.Millisecond) != nil {
			return exit.Errorf("check its log", "node %s has not stopped within %s", r.Node, node.StopTimeout+maxLBGrace)
		}
	}
	_, err := fmt.Fprint(c.OutOrStdout(), cmdutil.TextIf(!quiet, "node "+r.Node+" has stopped\n"))
	return err
}

// maxLBGrace is the upper limit of the setting lb_grace, which delays a node's shutdown so that load balancers can stop using the
// node.
const maxLBGrace = 10 * time.Minute

// hasStopped reports whether the drained node r.Node has stopped. The check depends on the node that the client connects to:
//   - The drained node itself: hasExited returns true. If the process ID is unknown, its admin port no longer responds.
//   - Another node: the drained node has left the cluster or has restarted.
func hasStopped(ctx context.Context, client admin.Client, hasExited func() bool, r admin.DrainReply) bool {
	if client.Name == r.Node {
		return client.PID > 0 && hasExited() || client.PID <= 0 && client.Get(ctx, "/livez", &admin.LivenessReply{}) != nil
	}
	var l admin.MemberList
	if client.Get(ctx, "/members", &l) != nil {
		return false
	}
	m, isMember := cmdutil.FindMember(l, r.Node)
	return !isMember || m.Boot != r.Boot
}
