package operate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/settingtext"
	"holon/transport/contract"
	"holon/transport/runtime/wake"
)

// moveReport is the JSON output of `holon move`.
type moveReport struct {
	admin.MovePlan
	DryRun bool `json:"dry_run,omitempty"`
	// Crossings lists the module's traffic that crosses the network before or after the move. Only a dry run sets it.
	Crossings []trafficFlow `json:"crossings,omitempty"`
	// Move is the last progress report that the command received from the nodes.
	Move *admin.Move `json:"move,omitempty"`
	// Access warns that revoked sessions and API keys may become valid again. It is set if --force starts the module "user" from an
	// older copy of its data.
	Access string `json:"access_advice,omitempty"`
}

func newMoveCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var req admin.MoveRequest
	c := &cobra.Command{
		Use: "move MODULE --to NODE", Short: "move a module and its data to another node, while it serves",
		Long: "move copies a module's data, events, timers and schedules to another running node, while the module serves. It then pauses calls " +
			"for a moment, sends the last changes and hands the module over. Both nodes record the move, so their flags can stay as they are.\n\n" +
			"Settings do not move. So move refuses a node on which the module would have other settings, or lack its backup, mail server, " +
			"outlets or inlets.\n\n" +
			"To start an empty node that waits for modules: holon run -m none --join ADDRESS\n\n" +
			"Ctrl-C before the hand-over cancels the move. If the command ends in any other way, the nodes go on with the move: repeat the " +
			"command to watch it. The exit code is 0 once the module runs on NODE, also if it ran there already.",
		Example: "  holon move order --to b --dry-run\n  holon move order --to b\n" +
			"  holon move order --to a --force    # only if order's machine is permanently lost",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return fmt.Errorf("name one module to move, and its new node with --to NODE; the modules are %s", strings.Join(movableModules(e.Program.ModuleNames()), ", "))
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if req.Module = args[0]; req.To == "" {
				return exit.UsageError(c, "name the node that is to run "+req.Module+" with --to NODE; holon members lists the nodes")
			}
			if req.Module == string(contract.Gateway) {
				return exit.Errorf("start another node with -m gateway, send the clients there, and stop the old gateway",
					"the gateway cannot move, because clients know its address")
			}
			nodes, err := cmdutil.NewClusterClient(c, e, &finder)
			if err != nil {
				return err
			}
			waitForTargetNode(nodes, req.To)
			if req.DryRun {
				return dryRunMove(nodes, req, output)
			}
			return runMove(nodes, req, output)
		},
	}
	// This flag comes first, so that it takes the place of the flag for the setting accept.
	c.Flags().StringSliceVar((*[]string)(&req.Accept), "accept", nil, "move in spite of these losses, by the `names` that a refused move prints; all accepts any")
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().StringVar(&req.To, "to", "", "the `node` to move the module to")
	c.Flags().StringVar(&req.From, "from", "", "the `node` to move it from, if several run the module")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "change nothing; show the size, the expected pause and the calls that will cross the network")
	c.Flags().BoolVar(&req.Force, "force", false, "start the module from the copy on the --to node; all later writes are lost")
	addMoveCompletions(c, e, &finder)
	return c
}

// movableModules returns the modules except the gateway, which cannot move because clients use its address.
func movableModules(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == string(contract.Gateway) })
}

// addMoveCompletions adds shell completion for the module, for --from (nodes that run the module) and for --to (all other nodes).
func addMoveCompletions(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder) {
	c.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return movableModules(e.Program.ModuleNames()), cobra.ShellCompDirectiveNoFileComp
	}
	for flag, running := range map[string]bool{"from": true, "to": false} {
		_ = c.RegisterFlagCompletionFunc(flag, func(c *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
			// The error of RegisterFlagCompletionFunc is ignored, because it occurs only for an unknown flag.
			var l admin.MemberList
			_, _ = finder.Get(c, e, "/members", &l) // if no node responds, there is nothing to complete
			for _, n := range l.Nodes {
				if len(args) == 0 || slices.Contains(newNodesByModule(l)[args[0]], n.Node) == running {
					names = append(names, n.Node)
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		})
	}
}

// requestMove requests that a module be moved to another node, and returns the cluster's plan for the move. It tries the nodes in
// turn, until one accepts the request or refuses it with a code.
func requestMove(nodes *cmdutil.ClusterClient, req admin.MoveRequest) (plan admin.MovePlan, err error) {
	for _, n := range nodes.FoundNodes {
		err = n.Post(nodes.Cmd.Context(), admin.MovePath, req, &plan)
		responseErr, refused := errors.AsType[*admin.ResponseError](err)
		switch {
		case err == nil:
			return plan, nil
		case !refused:
			return plan, exit.Errorf("repeat the command: it watches the move if one has begun", "%v", err)
		case responseErr.Code != "":
			return plan, suggestModuleOrNodeName(nodes, req, err)
		}
	}
	return plan, err
}

// targetJoinTimeout is how long `holon move` waits for the node named by --to to join the cluster.
const targetJoinTimeout = 3 * time.Second

// waitForTargetNode waits briefly for a target node that is still starting or has not joined yet. A script may have started that node just
// now, and nodes join in the background.
func waitForTargetNode(nodes *cmdutil.ClusterClient, name string) {
	ctx, cancel := context.WithTimeout(nodes.Cmd.Context(), moveStallTimeout)
	defer cancel()
	for began := time.Now(); ; {
		l, err := nodes.Members()
		n, _ := cmdutil.FindMember(l, name)
		if joining := err == nil && n.Node == "" && time.Since(began) < targetJoinTimeout; !joining && n.State != "starting" {
			return // if the node is unknown or unreachable, the move request reports that
		}
		if wake.Sleep(ctx, movePollInterval) != nil {
			return
		}
	}
}

// suggestModuleOrNodeName improves the error of a refused move request. If the request names an unknown module or node, the new error
// suggests valid names. Otherwise it returns responseErr unchanged.
func suggestModuleOrNodeName(nodes *cmdutil.ClusterClient, req admin.MoveRequest, responseErr error) error {
	l, err := nodes.Members()
	s, _ := settings.Load(nodes.Cmd, nodes.Env) // invalid settings still name the modules
	if err != nil || s == nil {
		return responseErr
	}
	if known := s.ClusterModules(); !slices.Contains(known, req.Module) && newNodesByModule(l)[req.Module] == nil {
		return exit.UsageError(nodes.Cmd, fmt.Sprintf("unknown module %q: use %s%s", req.Module, strings.Join(movableModules(known), ", "), formatSpellingSuggestion(req.Module, known)))
	}
	var running []string
	for _, n := range l.Nodes {
		running = append(running, n.Node)
	}
	for _, name := range []string{req.To, req.From} {
		home := slices.ContainsFunc(l.Homes, func(h admin.ModuleDataLocation) bool { return h.Node == name })
		if name == "" || home || slices.Contains(running, name) {
			continue
		}
		next := "holon members"
		if contacted, _ := cmdutil.FindMember(l, l.ServedBy); strings.Contains(name, ":") {
			next = "give the node's name, not its address; holon members shows both"
		} else if name == req.To {
			next = fmt.Sprintf("start it, or a new node that waits for modules: holon run --name %s -m none --join %s", terminal.ShellQuote(name), contacted.Gossip)
		}
		return exit.Errorf(next, "no node %q runs in the cluster, which has %s%s", name, strings.Join(running, ", "), formatSpellingSuggestion(name, running))
	}
	return responseErr
}

func formatSpellingSuggestion(word string, names []string) string {
	near := settingtext.Nearest(word, names)
	return cmdutil.TextIf(near != "", "  (did you mean "+near+"?)")
}

// runMove moves a module to another node, and prints the progress until the move ends.
func runMove(nodes *cmdutil.ClusterClient, req admin.MoveRequest, output terminal.OutputFormat) error {
	// After Ctrl-C the command still waits for the response, because it needs the move's ID to cancel it. A second Ctrl-C ends the
	// process.
	interrupt, stop := signal.NotifyContext(nodes.Cmd.Context(), os.Interrupt)
	defer stop()
	defer context.AfterFunc(interrupt, stop)()
	plan, err := requestMove(nodes, req)
	if err != nil {
		return err
	}
	w := newMoveWatcher(nodes, req, plan, output)
	w.progress.Println(moveHeadline(plan))
	for _, warning := range plan.Warnings {
		w.progress.Println("  !! " + terminal.Printable(warning))
	}
	report := moveReport{MovePlan: plan, Access: cmdutil.TextIf(plan.Kind == admin.MoveForce, cmdutil.RestoredCredentialsWarning(nodes.Cmd, nodes.Env.Program, plan.Module))}
	if plan.ID != "" {
		err = w.watch(interrupt.Done())
		report.Move = &w.state
	}
	if output == "json" {
		return errors.Join(err, terminal.PrintJSON(nodes.Cmd, report))
	}
	fmt.Fprint(nodes.Cmd.OutOrStdout(), report.Access)
	return err
}

// moveHeadline returns the first line that `holon move` prints. If the module already runs on the target node, this line states the
// result.
func moveHeadline(p admin.MovePlan) string {
	switch {
	case p.Kind == admin.MoveNothing:
		return fmt.Sprintf("%s runs on node %s already", p.Module, p.To)
	case p.Kind == admin.MoveStart:
		return fmt.Sprintf("%s runs on node %s now; no node ran it before", p.Module, p.To)
	case p.Kind == admin.MoveForce:
		return fmt.Sprintf("%s runs on node %s now, from the copy that the node had", p.Module, p.To)
	case p.Running:
		return fmt.Sprintf("%s is moving from node %s to node %s already; watching that move", p.Module, p.From, p.To)
	default:
		return fmt.Sprintf("moving %s from node %s to node %s; Ctrl-C cancels", p.Module, p.From, p.To)
	}
}

// moveCommandLine returns the `holon move` command line for a request, to suggest to the operator. It repeats flags such as --data-dir
// that the operator typed.
func moveCommandLine(c *cobra.Command, o admin.MoveRequest) string {
	return "holon move " + o.Module + " --to " + terminal.ShellQuote(o.To) + cmdutil.TextIf(o.From != "", " --from "+terminal.ShellQuote(o.From)) + cmdutil.TextIf(o.Force, " --force") +
		cmdutil.TextIf(len(o.Accept) > 0, " --accept "+terminal.ShellQuote(strings.Join(o.Accept, ","))) + cmdutil.NodeFlagsAsTyped(c)
}
