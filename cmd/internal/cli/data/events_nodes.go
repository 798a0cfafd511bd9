package data

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/transport/contract"
)

// eventChange is a retry, a drop or a replay. Each module has a log of its own, so the events for one subscriber may be on several nodes.
type eventChange struct {
	path string
	// everyReplica sends the order to all replicas of a module. Otherwise one gets it, as they share the log.
	everyReplica bool

	// EventResult has the sum of all nodes. Each node gives its replay an id, and commas separate those.
	admin.EventResult
	// Missing says which events the change has not reached.
	Missing []string `json:"missing,omitempty"`
}

// send has the nodes that the command can reach carry out the orders. After an error, the result has what was done before.
func (ch *eventChange) send(c *cobra.Command, e program.Environment, t *cmdutil.NodeFinder, orders ...admin.EventOrder) error {
	ctx := c.Context()
	all, err := t.FindAll(c, e, false)
	if err != nil {
		return err
	}
	for _, o := range orders {
		nodes, err := ch.choose(ctx, all, o.Selection)
		if err != nil {
			return err
		}
		for i, n := range nodes {
			var r admin.EventResult
			if err := n.Post(ctx, ch.path, o, &r); err != nil {
				if i > 0 {
					ch.Missing = append(ch.Missing, "the nodes "+strings.Join(cmdutil.NodeNames(nodes[i:]), ", ")+": repeat the command with --node for each")
				}
				return err
			}
			ch.Count, ch.Replay = ch.Count+r.Count, strings.Trim(ch.Replay+","+r.Replay, ",")
		}
	}
	return nil
}

// choose returns the nodes that get an order, and notes the modules that they leave out.
func (ch *eventChange) choose(ctx context.Context, all cmdutil.FoundNodes, s admin.Selection) ([]admin.Client, error) {
	switch {
	case s.ID != "" && len(all.Nodes) > 1:
		at := slices.IndexFunc(all.Nodes, func(n admin.Client) bool {
			return n.Get(ctx, "/events/"+url.PathEscape(s.ID), &admin.EventDocument{}) == nil
		})
		return []admin.Client{all.Nodes[max(at, 0)]}, nil // if none has the event, the first one says so
	case s.ID != "" || s.Subscriber == "":
		n, err := all.Single()
		return []admin.Client{n}, err
	}
	logs := logsFor(ctx, all.Nodes, s)
	var cluster admin.EventList
	if err := logs[0].Get(ctx, "/events/cluster?limit=1", &cluster); err != nil {
		cluster.Missing = []string{"the other nodes: " + err.Error()}
	}
	if len(logs) > 1 && slices.ContainsFunc(logs, func(l nodeLogs) bool { return !slices.Contains(cluster.Asked, l.Name) }) {
		return nil, all.AmbiguousError() // they may be of different clusters
	}
	var nodes []admin.Client
	var reached []string
	for _, l := range logs {
		if ch.everyReplica || !slices.ContainsFunc(l.modules, func(m string) bool { return slices.Contains(reached, m) }) {
			nodes, reached = append(nodes, l.Client), append(reached, l.modules...)
		}
	}
	ch.Missing = cluster.Missing
	for _, b := range cluster.Backlog {
		if selects(s, b.BacklogStatus) && !slices.Contains(reached, b.Module) {
			ch.Missing = append(ch.Missing, fmt.Sprintf("module %s: repeat the command on node %[2]s, with --node %[2]s", b.Module, b.Node))
		}
	}
	return nodes, nil
}

// nodeLogs is a node, with those of its modules that announce to a subscriber.
type nodeLogs struct {
	admin.Client
	modules []string
}

// logsFor returns the nodes that may have events for the selection's subscriber, those with the most modules first. If there are none, it
// returns the first node, which says why.
func logsFor(ctx context.Context, nodes []admin.Client, s admin.Selection) (logs []nodeLogs) {
	for _, n := range nodes {
		var backlog admin.BacklogList
		if n.Get(ctx, "/events/backlog", &backlog) != nil {
			continue // the list of the cluster names it as missing
		}
		l := nodeLogs{Client: n}
		for _, b := range backlog.Items {
			if selects(s, b) {
				l.modules = append(l.modules, b.Module)
			}
		}
		if len(l.modules) > 0 {
			logs = append(logs, l)
		}
	}
	if len(logs) == 0 {
		return []nodeLogs{{Client: nodes[0]}}
	}
	slices.SortStableFunc(logs, func(a, b nodeLogs) int { return cmp.Compare(len(b.modules), len(a.modules)) })
	return logs
}

// selects reports whether the selection's subscriber and topic take events of this backlog.
func selects(s admin.Selection, b admin.BacklogStatus) bool {
	return b.Subscriber == s.Subscriber && (s.Topic == "" || contract.TopicInfo{Name: s.Topic}.Module() == b.Module)
}

// tell prints the result: the line, or JSON.
func (ch *eventChange) tell(c *cobra.Command, output terminal.OutputFormat, line string) error {
	if output == "json" {
		return terminal.PrintJSON(c, ch)
	}
	_, err := fmt.Fprintln(c.OutOrStdout(), line)
	for _, missing := range ch.Missing {
		fmt.Fprintln(c.ErrOrStderr(), "!! not done for", terminal.Printable(missing))
	}
	return err
}
