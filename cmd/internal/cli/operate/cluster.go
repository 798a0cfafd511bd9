package operate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/transport/runtime/peers/trust"
)

func newClusterCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "cluster", Short: "manage the secret or the certificates by which nodes trust each other"},
		newClusterSecretCommand(), newClusterInitCommand(e), newClusterBundleCommand(e), newClusterInspectCommand(e), newClusterRotateCommand(e), newClusterRemoveCommand(e))
}

func newClusterSecretCommand() *cobra.Command {
	return &cobra.Command{
		Use: "secret", Short: "print a new random secret, for cluster_secret",
		Long: "secret prints a new random secret of 256 bits, and stores nothing. Nodes with the same secret form a cluster with mutual TLS. " +
			"Anyone who has the secret controls that cluster.\n\n" +
			"Give it to each node in HOLON_CLUSTER_SECRET, or in the file that HOLON_CLUSTER_SECRET_FILE names.",
		Example: "  holon cluster secret > cluster.secret\n" +
			"  HOLON_CLUSTER_SECRET_FILE=cluster.secret holon run",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), trust.NewSecret())
			return err
		},
	}
}

func newClusterInitCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "init", Short: "create a cluster's certificate authority before its first node runs",
		Long: "init creates the cluster's certificate authority in a data dir. The authority signs the certificates of the nodes.\n\n" +
			"The first node of a data dir does this by itself. Use init to keep the authority on a machine where no node runs.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := loadSettingsRequiringCA(c, e, "needs no authority", hintMoveToCertificates)
			if err != nil {
				return err
			}
			dir := s.Config.Data.Dir
			a, err := credentials.ReadAuthority(dir)
			if err != nil {
				return err
			}
			if a != nil {
				return exit.Errorf("holon cluster bundle NAME=MODULES", "%s has an authority already", dir)
			}
			a, err = credentials.CreateAuthority(dir, false)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "cluster %s: its authority is %s\nAnyone with this file can add nodes to the cluster. Keep it safe, and keep a copy.\n",
				a.Cluster(), credentials.AuthorityPath(dir))
			return err
		},
	}
	cmdutil.AddDataDirFlags(c)
	return c
}

// A cluster can use a shared secret instead of a certificate authority. Commands that need the authority then fail with one of these
// hints.
const (
	hintJoinWithSecret     = "start the new node with the same HOLON_CLUSTER_SECRET, and with --join"
	hintMoveToCertificates = "give each node the same secret; to move to certificates, run this command without the secret, in a separate data dir"
	hintRotateSecret       = "add a new secret (holon cluster secret) to cluster_secret on all nodes that are to stay; when all have it, drop the old one.\n" +
		"    A node that has only the old secret is then locked out"
)

// loadSettingsRequiringCA loads the settings for a command that needs the cluster's certificate authority. It fails if the cluster uses a
// shared secret instead. That error includes the given reason and hint.
func loadSettingsRequiringCA(c *cobra.Command, e program.CommandEnvironment, reason, hint string) (*settings.Settings, error) {
	s, err := settings.Load(c, e)
	if err != nil {
		return nil, err
	}
	return s, checkNoClusterSecret(c, s, reason, hint)
}

// checkNoClusterSecret returns an error if the nodes authenticate with a shared secret instead of certificates. Commands that manage
// certificates would have no effect then. The argument reason completes the error text "a cluster with a secret ...".
//
// It checks the data dir's running nodes as well as the settings, because the secret may be set only in the nodes' environment.
func checkNoClusterSecret(c *cobra.Command, s *settings.Settings, reason, hint string) error {
	if s.Config.ClusterSecret != "" {
		return exit.Errorf(hint, "cluster_secret is set (%s), and a cluster with a secret %s", s.Origin("cluster_secret"), reason)
	}
	var secretNode string
	for _, status := range nodeStatuses(c.Context(), s.Program, s.Config.Data.Dir) {
		switch {
		case status.Trust == nil:
		case !status.Trust.Secret:
			return nil // this node uses the data dir's authority
		default:
			secretNode = status.Node
		}
	}
	if secretNode == "" {
		return nil
	}
	return exit.Errorf(hint, "node %s runs with cluster_secret, and a cluster with a secret %s", secretNode, reason)
}

// nodeStatuses returns the status of each node of the data dir that responds.
func nodeStatuses(ctx context.Context, p program.Program, dataDir string) (statuses []admin.NodeStatus) {
	recorded, _ := admin.LocalNodeClients(p, dataDir) // an unreadable data dir counts as one without nodes
	for _, n := range admin.RespondingNodes(ctx, recorded) {
		var status admin.NodeStatus
		if n.Get(ctx, "/status", &status) == nil {
			statuses = append(statuses, status)
		}
	}
	return statuses
}

// readCAWithPrivateKey reads the certificate authority of a data dir. It fails if there is none, or if its private key is not there.
func readCAWithPrivateKey(dataDir string) (*trust.Authority, error) {
	a, err := credentials.ReadAuthority(dataDir)
	if errors.Is(err, trust.ErrNoKey) {
		return nil, exit.Errorf("run this command with the data dir where the cluster was started", "the key of the cluster's authority is not in %s", dataDir)
	}
	if err == nil && a == nil {
		err = exit.Errorf("start a node with: holon run   (or name another data dir with --data-dir)", "%s has no authority yet: the next node that starts there creates it", dataDir)
	}
	return a, err
}

// chownCAFilesToDataDirOwner makes the data dir's owner the owner of the certificate authority's files. It acts only if the command runs as
// root. A node that runs as an ordinary user could not read files that root has written.
func chownCAFilesToDataDirOwner(dir string) error {
	owner, err := disk.FileOwnerOf(dir)
	if err != nil || owner == (disk.FileOwner{}) {
		return err
	}
	root, err := os.OpenRoot(dir) // keeps symbolic links from leading outside the data dir
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // nothing was written through it
	return fs.WalkDir(root.FS(), datadir.AuthorityDir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && (d.IsDir() || d.Type().IsRegular()) {
			var f *os.File
			if f, err = root.Open(path); err == nil {
				err = errors.Join(owner.Give(f), f.Close())
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // another command has removed its temporary file
			return nil
		}
		return err
	})
}
