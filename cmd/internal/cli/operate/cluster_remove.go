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
	"holon/configs/runtime/settingtext"
	"holon/transport/runtime/peers/trust"
)

func newClusterRemoveCommand(e program.CommandEnvironment) *cobra.Command {
	ttl, force, groups := cmdutil.DurationFlag(defaultRemovalTTL), false, false
	c := &cobra.Command{
		Use: "remove NODE...", Short: "lock lost or stolen nodes out of the cluster",
		Long: "remove locks nodes out of the cluster. It creates a new certificate authority, and all other nodes get new certificates. After " +
			"--ttl the cluster refuses the named nodes, and they need a new token to come back.\n\n" +
			"Nodes of this data dir cannot be locked out, because they can read the authority's key. An unknown name is refused. Use --force " +
			"for a node that is down and got its certificate from an earlier release, or from a copy of the authority.\n\n" +
			"The replicas of a group share one key, so only the whole group can be locked out (--group). Then write a new bundle for the " +
			"replicas that stay.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			if slices.Contains(args, "") {
				return exit.UsageError(c, "a name is empty")
			}
			dir, err := validateCARotation(c, e, ttl)
			if err != nil {
				return err
			}
			names := slices.Compact(slices.Sorted(slices.Values(args)))
			for i, name := range names {
				if groups {
					names[i] = trust.AnyOf(name)
				} else if group := (trust.Subject{Node: certificateName(name)}).Group(); certificateName(name) != name {
					return exit.Errorf(fmt.Sprintf("holon cluster remove --group %s; then holon cluster bundle --group %s=MODULES for the replicas that stay", group, group),
						"nothing was removed: node %s shares its key with all replicas of group %s", name, group)
				}
			}
			known, err := collectKnownNodes(c.Context(), e.Program, dir)
			if err != nil {
				return err
			}
			for _, name := range names {
				if err := known.checkRemovable(name); err != nil && !force {
					return err
				}
			}
			if err := rotateCertificateAuthority(c, dir, ttl, names); err != nil {
				return err
			}
			_, err = fmt.Fprint(c.ErrOrStderr(), known.removalWarnings(names))
			return err
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().Var(&ttl, "ttl", "how long the other nodes have to get new certificates")
	c.Flags().BoolVar(&groups, "group", false, "each argument names a group of replicas, not a node")
	c.Flags().BoolVar(&force, "force", false, "also accept names of which this data dir has no record")
	return c
}

// knownNodeNames holds the names of all nodes that can be found from a data dir and its running nodes. `holon cluster remove` rejects
// other names, so that a typo does not look like a successful removal.
type knownNodeNames struct {
	dir string
	// remote maps the name of each node that uses another data dir to its gossip address. The address is empty if the node is not
	// running.
	remote map[string]string
	// local lists the nodes of this data dir. insecure lists the local nodes that run with --insecure-network.
	local, insecure []string
}

// collectKnownNodes gathers the names of the cluster's nodes. Its sources are the running nodes, the node folders in the data dir, and
// the data dir's list of issued certificates.
func collectKnownNodes(ctx context.Context, p program.Program, dir string) (*knownNodeNames, error) {
	k := &knownNodeNames{dir: dir, remote: make(map[string]string)}
	recorded, err := admin.LocalNodeClients(p, dir)
	if err != nil {
		return nil, err
	}
	for _, n := range admin.RespondingNodes(ctx, recorded) {
		k.addMembersReportedBy(ctx, n)
	}
	folders, _ := os.ReadDir(filepath.Join(dir, admin.NodesDir)) // LocalNodeClients has already reported any error
	for _, f := range folders {
		k.local = append(k.local, f.Name())
		delete(k.remote, f.Name())
	}
	issued, err := credentials.ReadIssuedCertificates(dir)
	for name := range issued {
		k.addRemoteNode(name) // includes a node that once ran in this data dir, and now runs elsewhere
	}
	return k, err
}

// addRemoteNode adds a node to k.remote without an address. An existing entry is left unchanged.
func (k *knownNodeNames) addRemoteNode(name string) {
	if _, known := k.remote[name]; !known {
		k.remote[name] = ""
	}
}

// certificateName returns the name that a node's certificate is issued to. This is usually the node's name. Replicas named GROUP+HOST
// share one certificate, which is issued to "GROUP+*".
func certificateName(node string) string {
	if group, _, member := strings.Cut(node, "+"); member {
		return trust.AnyOf(group)
	}
	return node
}

// addMembersReportedBy adds the cluster members that the running node n reports. This finds nodes that are missing from the list of issued
// certificates, which older releases did not keep. It also notes whether n runs with --insecure-network.
func (k *knownNodeNames) addMembersReportedBy(ctx context.Context, n admin.Client) {
	var members admin.MemberList
	if n.Get(ctx, "/members", &members) == nil {
		for _, m := range members.Nodes {
			k.remote[certificateName(m.Node)] = m.Gossip
		}
		for _, h := range members.Homes {
			k.addRemoteNode(certificateName(h.Node))
		}
	}
	var status admin.NodeStatus
	if n.Get(ctx, "/status", &status) == nil && status.Trust != nil && status.Trust.Insecure {
		k.insecure = append(k.insecure, n.Name)
	}
}

// checkRemovable returns an error if `holon cluster remove` would have no effect for this name. That is the case for an unknown name,
// and for a node of the local data dir.
func (k *knownNodeNames) checkRemovable(name string) error {
	if _, known := k.remote[name]; known {
		return nil
	}
	if _, group := k.remote[trust.AnyOf(name)]; group {
		return exit.Errorf("holon cluster remove --group "+name, "nothing was removed: %s is a group, not a node", name)
	}
	if slices.Contains(k.local, name) {
		return exit.Errorf("stop the node instead", "node %s cannot be locked out: it belongs to %s, and can read the authority's key", name, k.dir)
	}
	hint := "it knows no nodes of other data dirs"
	if near := k.similarNames(name); len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	} else if len(k.remote) > 0 {
		hint = "it knows " + strings.Join(slices.Sorted(maps.Keys(k.remote)), ", ")
	}
	return exit.Errorf("holon members lists the nodes that run. If the name is right, and an earlier release or a copy of the authority "+
		"signed its certificate, add --force", "nothing was removed: %s has no record of a node %q; %s", k.dir, name, terminal.Printable(hint))
}

// similarNames suggests node names for an unknown name. If the user typed a host name, it returns the nodes whose names begin with
// that host. Otherwise it returns the name with the closest spelling, if any.
func (k *knownNodeNames) similarNames(name string) (near []string) {
	all := slices.Sorted(maps.Keys(k.remote))
	host, _, _ := strings.Cut(name, ".")
	for _, other := range all {
		if other == host || strings.HasPrefix(other, host+"-") {
			near = append(near, other)
		}
	}
	if closest := settingtext.Nearest(name, all); len(near) == 0 && closest != "" {
		near = append(near, closest)
	}
	return near
}

// removalWarnings returns a warning for each way in which a removed node can still connect.
func (k *knownNodeNames) removalWarnings(removedNodes []string) string {
	var out strings.Builder
	for _, name := range k.insecure {
		fmt.Fprintf(&out, "!! node %s runs with --insecure-network and accepts any node: restart it without that flag\n", name)
	}
	for _, name := range removedNodes {
		if slices.Contains(k.local, name) {
			fmt.Fprintf(&out, "!! node %s is not locked out while it runs in %s, where it can read the authority's key\n", name, k.dir)
		}
		if address := k.remote[name]; address != "" && terminal.IsLoopback(address) {
			fmt.Fprintf(&out, "!! node %s runs on this machine, where processes of the same user need no certificate: stop it\n", name)
		}
	}
	return out.String()
}
