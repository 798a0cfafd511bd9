package operate

import (
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/trust"
)

func newClusterSecret() *cobra.Command {
	return &cobra.Command{
		Use: "secret", Short: "print a new random secret, for cluster_secret",
		Long: "secret prints 256 random bits as text, and stores nothing. Nodes that have it as HOLON_CLUSTER_SECRET, or in the file that\n" +
			"HOLON_CLUSTER_SECRET_FILE names, form a cluster with mutual TLS. Anyone who has it controls that cluster.",
		Example: "  holon cluster secret > cluster.secret\n" +
			"  HOLON_CLUSTER_SECRET_FILE=cluster.secret holon run",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), trust.NewSecret())
			return err
		},
	}
}

// What to do in a cluster with a secret, instead of a command for an authority.
const (
	joinBySecret    = "start the new node with the same HOLON_CLUSTER_SECRET, and with --join"
	ownCertificates = "give each node the same secret; to move to certificates, type this without the secret, in a data dir of its own"
	rotateSecret    = "add a new secret (holon cluster secret) to cluster_secret on all nodes that are to stay; when all have it, drop the old one.\n" +
		"    A node that has only the old secret is then locked out"
)

// withoutSecret refuses a command that has no effect where nodes use a cluster secret. A shell may lack the variable that the nodes of
// its data dir have, so those are asked too.
func withoutSecret(c *cobra.Command, s *settings.Settings, lacks, instead string) error {
	if s.Config.ClusterSecret != "" {
		return exit.Errorf(instead, "cluster_secret is set (%s), and a cluster with a secret %s", s.Origin("cluster_secret"), lacks)
	}
	recorded, _ := admin.RecordedNodes(s.Program, s.Config.Data.Dir) // the command tells what is wrong with the data dir
	with := ""
	for _, n := range admin.RespondingNodes(c.Context(), recorded) {
		var now admin.NodeStatus
		if n.Get(c.Context(), "/status", &now) != nil || now.Trust == nil {
			continue
		}
		if !now.Trust.Secret {
			return nil // it uses the data dir's authority
		}
		with = n.Name
	}
	if with == "" {
		return nil
	}
	return exit.Errorf(instead, "node %s runs with cluster_secret, and a cluster with a secret %s", with, lacks)
}
