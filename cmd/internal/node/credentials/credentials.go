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

// BundleFile is the file in a node's folder that holds the certificate and key with which the node has joined a cluster by token.
const BundleFile = "bundle.pem"

// Credentials provide the certificate with which a node authenticates to its peers.
type Credentials struct {
	source trust.Source
	// issuer signs certificates for other nodes. It is nil unless the data dir has the authority's key.
	issuer *trust.CertIssuer
	// ownBundlePath is the file of a certificate that the node got by token and renews itself. It is empty for all other credentials.
	ownBundlePath string
	// FromClusterSecret is true if the certificate is derived from the setting cluster_secret.
	FromClusterSecret bool
	// groupClusterID is the cluster ID in a certificate for a group of replicas. It is empty for other certificates.
	groupClusterID string
}

// NewPeerAuth returns the authenticator for connections between this node and its peers. links is nil, except in a node that holon
// chaos runs.
func (c Credentials) NewPeerAuth(insecure bool, links program.Links) (*trust.PeerAuth, error) {
	source := c.source
	if links != nil {
		source = struct { // trust.PeerAuth finds the methods of links by type assertion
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

// Status describes the credentials for the admin API. It returns nil while the certificate cannot be read.
func (c Credentials) Status(insecure bool) *admin.CertificateStatus {
	b, err := c.source.Bundle()
	if err != nil {
		return nil
	}
	return &admin.CertificateStatus{Cluster: b.Cluster, ExpiresAt: b.Until, Operator: b.Operator, Authority: c.issuer != nil, Insecure: insecure, Secret: c.FromClusterSecret}
}

// CheckModule returns nil if the node's certificate allows it to run a module. Otherwise it returns an *exit.Error that explains how
// to get such a certificate.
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
	// The advice includes --name. Without its certificate, a recreated container would get another name, and would not run the modules
	// that have moved to it.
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

// tokenCommand returns the command that creates a join token for these modules. For an empty list it has a placeholder, where the
// operator names the modules that may move to the node.
func tokenCommand(modules []string) string {
	return "holon token create -m " + cmp.Or(strings.Join(modules, ","), "MODULES")
}

// bundleCommand returns the command that creates a new bundle with these modules for the node or group that holds b.
func bundleCommand(b *trust.Bundle, modules []string) string {
	holder := b.Node
	if group := b.Group(); group != "" {
		holder = "--group " + group
	}
	return fmt.Sprintf("holon cluster bundle %s=%s", holder, strings.Join(modules, ","))
}

func formatModules(modules []string) string { return cmp.Or(strings.Join(modules, ", "), "no module") }

// ClusterIDStore returns the place where the node reads and saves its cluster ID. With --insecure-network that is always the data dir,
// because the node may be joining peers that only have the ID in theirs.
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

// secretIDStore provides the fixed cluster ID of nodes with a cluster secret. The ID in the data dir stays untouched, in case the node
// runs without a secret again.
type secretIDStore struct{}

func (secretIDStore) Get() (string, error) { return trust.SecretCluster, nil }

func (secretIDStore) Adopt(string) (string, error) { return trust.SecretCluster, nil }

// maxClusterIDLen is the longest cluster ID that gossip can carry, in bytes. If the certificate has a longer one, the nodes create
// their own.
const maxClusterIDLen = 40

// certificateIDStore returns the cluster ID from the data dir, or the ID in the certificate while the data dir has none. So the
// replicas of a group can start in any order.
type certificateIDStore struct {
	datadir.ClusterIDFile
	certificateID string
}

func (c certificateIDStore) Get() (string, error) {
	id, err := c.ClusterIDFile.Get()
	return cmp.Or(id, c.certificateID), err
}
