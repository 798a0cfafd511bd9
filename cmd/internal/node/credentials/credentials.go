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
	"holon/transport/runtime/peers/trust"
)

// BundleFile is the name of the file in which a node saves its certificate and private key after joining with a token.
const BundleFile = "bundle.pem"

// Credentials provide the certificate with which a node authenticates to its peers.
type Credentials struct {
	source trust.Source
	// issuer signs certificates for other nodes. It is nil unless the data dir has the private key of the cluster's certificate
	// authority.
	issuer *trust.CertIssuer
	// ownBundlePath is the path of the certificate file that the node got in exchange for a join token. The node renews that file
	// itself. The path is empty if the certificate has another origin.
	ownBundlePath string
	// FromClusterSecret is true if the certificate is derived from the setting cluster_secret.
	FromClusterSecret bool
	// groupClusterID is the cluster ID from the node's certificate, if several replicas share that certificate. It is empty otherwise.
	groupClusterID string
}

// NewPeerAuth returns the authenticator for connections between this node and its peers. The argument links is nil in normal use.
// `holon chaos` sets it to inject network faults.
func (c Credentials) NewPeerAuth(insecure bool, links program.NetworkFaultInjector) (*trust.PeerAuth, error) {
	source := c.source
	if links != nil {
		source = struct { // trust.PeerAuth finds the methods of links by type assertion
			trust.Source
			program.NetworkFaultInjector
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

// CheckModuleAllowed returns nil if the node's certificate allows it to run a module. Otherwise it returns an *exit.Error that explains how
// to get such a certificate.
func (c Credentials) CheckModuleAllowed(module string) error {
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
		return moduleNotAllowedError(b, module, "start a node with -m "+module)
	case c.ownBundlePath == "":
		return moduleNotAllowedError(b, module, formatCreateBundleCommand(b, neededModules)+"   (or ask whoever makes its bundle), and restart the node with the new bundle")
	}
	command := formatCreateTokenCommand(neededModules)
	if b.Operator {
		command += " --operator"
	}
	// The advice includes --name, because the operator is told to delete the certificate file. Without that file, a recreated
	// container could not recover its old node name. Under a new name, the node would not run the modules that have moved to it.
	return moduleNotAllowedError(b, module, fmt.Sprintf("where the cluster was started: %s\n"+
		"    then stop node %s, remove %s on its machine, and start it with its old -m, --name %[2]s, --join and that token", command, b.Node, c.ownBundlePath))
}

func moduleNotAllowedError(b *trust.Bundle, module, hint string) error {
	holder := "node " + b.Node
	if group := b.Group(); group != "" {
		holder = "group " + group
	}
	return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("the certificate of %s is for %s, and not for the module %s", holder, formatModules(b.Modules), module), Next: hint}
}

// formatCreateTokenCommand returns the shell command that creates a join token for a node with these modules. If the list is empty, the command
// has the placeholder MODULES for the operator to fill in.
func formatCreateTokenCommand(modules []string) string {
	return "holon token create -m " + cmp.Or(strings.Join(modules, ","), "MODULES")
}

// formatCreateBundleCommand returns the shell command that creates a replacement for the certificate file b. The new certificate has the same
// holder, and allows the given modules.
func formatCreateBundleCommand(b *trust.Bundle, modules []string) string {
	holder := b.Node
	if group := b.Group(); group != "" {
		holder = "--group " + group
	}
	return fmt.Sprintf("holon cluster bundle %s=%s", holder, strings.Join(modules, ","))
}

func formatModules(modules []string) string { return cmp.Or(strings.Join(modules, ", "), "no module") }

// ClusterIDStore returns the store from which the node reads its cluster ID, and in which it saves the ID.
//
// With --insecure-network the ID always comes from a file in the data dir, not from a certificate. Peers without a certificate get
// their ID in the same way.
func (c Credentials) ClusterIDStore(s *settings.Settings) cluster.IDStore {
	file := datadir.ClusterIDFile{DataDir: s.Config.Data.Dir}
	switch {
	case s.Config.InsecureNetwork:
		return file
	case c.FromClusterSecret:
		return fixedClusterIDStore{}
	case c.groupClusterID != "" && len(c.groupClusterID) <= maxClusterIDLen:
		return certificateClusterIDStore{file, c.groupClusterID}
	}
	return file
}

// fixedClusterIDStore returns the constant cluster ID that all nodes with the setting cluster_secret use. It never changes the ID file in
// the data dir, which is needed again if the secret is removed.
type fixedClusterIDStore struct{}

func (fixedClusterIDStore) Get() (string, error) { return trust.SecretCluster, nil }

func (fixedClusterIDStore) Adopt(string) (string, error) { return trust.SecretCluster, nil }

// maxClusterIDLen is the longest cluster ID that gossip can carry, in bytes. If the certificate has a longer one, the nodes create
// their own.
const maxClusterIDLen = 40

// certificateClusterIDStore reads the cluster ID from the data dir, and falls back to the ID in the node's certificate. Replicas that share a
// certificate therefore agree on the ID, whichever of them starts first.
type certificateClusterIDStore struct {
	datadir.ClusterIDFile
	certificateID string
}

func (c certificateClusterIDStore) Get() (string, error) {
	id, err := c.ClusterIDFile.Get()
	return cmp.Or(id, c.certificateID), err
}
