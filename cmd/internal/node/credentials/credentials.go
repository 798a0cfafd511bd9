package credentials

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/trust"
)

// BundleFile is in the folder of a node that was admitted to the cluster of another data dir.
const BundleFile = "bundle.pem"

// Credentials are what a node proves itself with.
type Credentials struct {
	source trust.Source
	// issuer is there where the cluster's authority is.
	issuer *trust.CertIssuer
	// ownBundlePath is the file of a certificate that this node has renewed by itself, empty for others.
	ownBundlePath string
	// FromClusterSecret says that they come from cluster_secret.
	FromClusterSecret bool
	// groupClusterID is the id in a certificate for a group, empty for others.
	groupClusterID string
}

// NewPeerAuth is what others come in by. links is nil, except in a node of holon chaos.
func (c Credentials) NewPeerAuth(insecure bool, links program.Links) (*trust.PeerAuth, error) {
	source := c.source
	if links != nil {
		source = struct { // the door finds the methods of both
			trust.Source
			program.Links
		}{source, links}
	}
	auth, err := trust.NewPeerAuth(source, insecure)
	if err == nil && c.issuer != nil {
		auth.SetCertIssuer(c.issuer)
	}
	return auth, err
}

// Status is nil while the certificate cannot be read.
func (c Credentials) Status(insecure bool) *admin.TrustStatus {
	b, err := c.source.Bundle()
	if err != nil {
		return nil
	}
	return &admin.TrustStatus{Cluster: b.Cluster, ExpiresAt: b.Until, Operator: b.Operator, Authority: c.issuer != nil, Insecure: insecure, Secret: c.FromClusterSecret}
}

// CheckModule returns nil if the node's certificate names a module, and otherwise an *exit.Error that says how to get one that does.
func (c Credentials) CheckModule(module string) error {
	b, err := c.source.Bundle()
	if err != nil {
		return fmt.Errorf("cannot read the node's certificate: %w", err)
	}
	if slices.Contains(b.Modules, module) {
		return nil
	}
	neededModules := slices.Sorted(slices.Values(append(slices.Clone(b.Modules), module)))
	switch {
	case c.issuer != nil || c.FromClusterSecret:
		return missingModuleError(b, module, "start a node with -m "+module)
	case c.ownBundlePath == "":
		return missingModuleError(b, module, bundleCommand(b, neededModules)+"   (or ask whoever makes its bundle), and restart the node with the new bundle")
	}
	command := tokenCommand(neededModules)
	if b.Operator {
		command += " --operator"
	}
	// Without its certificate, a container that was made anew would take another name, and leave out the modules that have moved to it.
	return missingModuleError(b, module, fmt.Sprintf("where the cluster was started: %s\n"+
		"    then stop node %s, remove %s on its machine, and start it with its old -m, --name %[2]s, --join and that token", command, b.Node, c.ownBundlePath))
}

func missingModuleError(b *trust.Bundle, module, hint string) error {
	holder := "node " + b.Node
	if group := b.Group(); group != "" {
		holder = "group " + group
	}
	return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("the certificate of %s is for %s, and not for the module %s", holder, formatModules(b.Modules), module), Next: hint}
}

// tokenCommand creates a token for a node with these modules. For a node without any, the operator names those that may move to it.
func tokenCommand(modules []string) string {
	return "holon token create -m " + cmp.Or(strings.Join(modules, ","), "MODULES")
}

// bundleCommand prints a bundle for the holder of another one.
func bundleCommand(b *trust.Bundle, modules []string) string {
	holder := b.Node
	if group := b.Group(); group != "" {
		holder = "--group " + group
	}
	return fmt.Sprintf("holon cluster bundle %s=%s", holder, strings.Join(modules, ","))
}

func formatModules(modules []string) string { return cmp.Or(strings.Join(modules, ", "), "no module") }

// ClusterIDFile returns where the node has its id from. With --insecure-network it may be joining nodes that know only the id they have.
func (c Credentials) ClusterIDStore(s *settings.Settings) cluster.IDStore {
	file := datadir.ClusterIDFile{DataDir: s.Config.Data.Dir}
	switch {
	case s.Config.InsecureNetwork:
		return file
	case c.FromClusterSecret:
		return secretIDStore{}
	case c.groupClusterID != "" && len(c.groupClusterID) <= maxClusterIDLen:
		return certificateIDStore{file, c.groupClusterID}
	}
	return file
}

// secretIDStore is the id of a node with a cluster secret. The data dir keeps its own, for the day that it runs without one again.
type secretIDStore struct{}

func (secretIDStore) Get() (string, error) { return trust.SecretCluster, nil }

func (secretIDStore) Adopt(string) (string, error) { return trust.SecretCluster, nil }

// maxClusterIDLen is the longest id that gossip carries, in bytes. Nodes make one of their own where the certificate has a longer one.
const maxClusterIDLen = 40

// certificateIDStore is the id of the data dir, and until that has one the id in the node's certificate. So no replica has to be the first.
type certificateIDStore struct {
	datadir.ClusterIDFile
	certificateID string
}

func (c certificateIDStore) Get() (string, error) {
	id, err := c.ClusterIDFile.Get()
	return cmp.Or(id, c.certificateID), err
}
