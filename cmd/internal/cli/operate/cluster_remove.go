package operate

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/transport/trust"
)

func newClusterRemove(e program.Environment) *cobra.Command {
	ttl, force, groups := cmdutil.DaysDuration(removalTTL), false, false
	c := &cobra.Command{
		Use: "remove NODE...", Short: "lock lost or stolen nodes out of the cluster",
		Long: "remove creates a new authority and gives new certificates to all nodes except the named ones. After --ttl the cluster refuses\n" +
			"the named nodes. They need a new token to come back. Nodes of this data dir cannot be locked out: they can read the authority's key.\n" +
			"An unknown name is refused. Use --force for a node that is down and has its certificate from an earlier release, or from a copy\n" +
			"of the authority.\n\n" +
			"The replicas of a group share one key, so only the whole group can be locked out (--group). Write a new file for those that stay.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if slices.Contains(args, "") {
				return exit.UsageError(c, "a name is empty")
			}
			dir, err := dirToRotate(c, e, ttl)
			if err != nil {
				return err
			}
			names := slices.Compact(slices.Sorted(slices.Values(args)))
			for i, name := range names {
				if groups {
					names[i] = trust.AnyOf(name)
				} else if group := (trust.Subject{Node: holderOf(name)}).Group(); holderOf(name) != name {
					return exit.Errorf(fmt.Sprintf("holon cluster remove --group %s; then holon cluster bundle --group %s=MODULES for the replicas that stay", group, group),
						"nothing was removed: node %s shares its key with all replicas of group %s", name, group)
				}
			}
			known, err := knownNodesOf(c.Context(), e.Program, dir)
			if err != nil {
				return err
			}
			for _, name := range names {
				if err := known.check(name); err != nil && !force {
					return err
				}
			}
			if err := succeed(c, dir, ttl, names); err != nil {
				return err
			}
			_, err = fmt.Fprint(c.ErrOrStderr(), known.warnings(names))
			return err
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().Var(&ttl, "ttl", "how long the other nodes have to get new certificates")
	c.Flags().BoolVar(&groups, "group", false, "the names are groups")
	c.Flags().BoolVar(&force, "force", false, "also accept names that this data dir does not know")
	return c
}

// knownNodes is what a data dir and its running nodes know of the names in a cluster.
type knownNodes struct {
	dir string
	// others are the nodes of other data dirs, each with its gossip address while it runs.
	others map[string]string
	// own are the nodes of this data dir, and insecure those of them that run with --insecure-network.
	own, insecure []string
}

func knownNodesOf(ctx context.Context, p program.Program, dir string) (*knownNodes, error) {
	k := &knownNodes{dir: dir, others: make(map[string]string)}
	recorded, err := admin.RecordedNodes(p, dir)
	if err != nil {
		return nil, err
	}
	for _, n := range admin.RespondingNodes(ctx, recorded) {
		k.ask(ctx, n)
	}
	folders, _ := os.ReadDir(filepath.Join(dir, admin.NodesDir)) // RecordedNodes has told what is wrong
	for _, f := range folders {
		k.own = append(k.own, f.Name())
		delete(k.others, f.Name())
	}
	issued, err := credentials.ReadIssued(dir)
	for name := range issued {
		k.add(name) // also one that ran here before it moved
	}
	return k, err
}

func (k *knownNodes) add(name string) {
	if _, known := k.others[name]; !known {
		k.others[name] = ""
	}
}

// holderOf returns the name in a node's certificate: its own, or that of its group.
func holderOf(node string) string {
	if group, _, member := strings.Cut(node, "+"); member {
		return trust.AnyOf(group)
	}
	return node
}

// ask adds what a running node knows: earlier releases kept no record of certificates.
func (k *knownNodes) ask(ctx context.Context, n admin.Client) {
	var members admin.MemberList
	if n.Get(ctx, "/members", &members) == nil {
		for _, m := range members.Nodes {
			k.others[holderOf(m.Node)] = m.Gossip
		}
		for _, h := range members.Homes {
			k.add(holderOf(h.Node))
		}
	}
	var now admin.NodeStatus
	if n.Get(ctx, "/status", &now) == nil && now.Trust != nil && now.Trust.Insecure {
		k.insecure = append(k.insecure, n.Name)
	}
}

// check returns why the removal of a name would lock nobody out, nil if it would.
func (k *knownNodes) check(name string) error {
	if _, known := k.others[name]; known {
		return nil
	}
	if _, group := k.others[trust.AnyOf(name)]; group {
		return exit.Errorf("holon cluster remove --group "+name, "nothing was removed: %s is a group, not a node", name)
	}
	if slices.Contains(k.own, name) {
		return exit.Errorf("stop the node instead", "node %s cannot be locked out: it belongs to %s, and can read the authority's key", name, k.dir)
	}
	hint := "it knows no nodes of other data dirs"
	if near := k.nearest(name); len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	} else if len(k.others) > 0 {
		hint = "it knows " + strings.Join(slices.Sorted(maps.Keys(k.others)), ", ")
	}
	return exit.Errorf("holon members lists the nodes that run. If the name is right, and an earlier release or a copy of the authority "+
		"signed its certificate, add --force", "nothing was removed: %s has no record of a node %q; %s", k.dir, name, terminal.Printable(hint))
}

// nearest returns the nodes of a host of that name, as default names begin with it, or else the name that was probably meant.
func (k *knownNodes) nearest(name string) (near []string) {
	all := slices.Sorted(maps.Keys(k.others))
	host, _, _ := strings.Cut(name, ".")
	for _, other := range all {
		if other == host || strings.HasPrefix(other, host+"-") {
			near = append(near, other)
		}
	}
	if one := configs.Nearest(name, all); len(near) == 0 && one != "" {
		near = append(near, one)
	}
	return near
}

// warnings says where removed nodes still get in, because they need no certificate there.
func (k *knownNodes) warnings(removed []string) string {
	var out strings.Builder
	for _, name := range k.insecure {
		fmt.Fprintf(&out, "!! node %s runs with --insecure-network and accepts any node: restart it without\n", name)
	}
	for _, name := range removed {
		if slices.Contains(k.own, name) {
			fmt.Fprintf(&out, "!! node %s is not locked out while it runs in %s, where it can read the authority's key\n", name, k.dir)
		}
		if at := k.others[name]; at != "" && terminal.IsLoopback(at) {
			fmt.Fprintf(&out, "!! node %s runs on this machine, where processes of the same user need no certificate: stop it\n", name)
		}
	}
	return out.String()
}
