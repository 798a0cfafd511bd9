package trust

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

const (
	uriScheme    = "spiffe"
	nodePath     = "/node/"
	groupPath    = "/group/"
	moduleSuffix = ".module.holon"
	operatorName = "operator.holon"
	// signingMarker is a DNS name in each node's certificate. Without it, release 0.6 would accept the node's calls for a user without a
	// signature.
	signingMarker = "signs.holon"
	// maxNodeNameBytes limits the length of a node's name.
	maxNodeNameBytes = 128
)

// Several replicas can share one certificate. Their node names then have the form GROUP+SUFFIX, such as "order+1". Other node names
// and group names must not contain the separator, so a replica cannot impersonate a node outside its group.
const (
	groupSeparator = "+"
	// groupWildcard ends the node name in a certificate that a group of replicas shares, as in "order+*". The star stands for each
	// replica's own suffix.
	groupWildcard = groupSeparator + "*"
	maxGroupBytes = 32
)

// Subject is the identity and the permissions that a certificate gives to a node.
type Subject struct {
	// Node is the node's name. In a certificate that a group of replicas shares, it is a pattern such as "order+*" (see AnyOf).
	Node    string
	Modules []string
	// Operator lets the node make the calls of an operator, such as draining a node or making a user an admin.
	Operator bool
}

// AnyOf returns the node name pattern for a certificate that a group of replicas shares. For the group "order" it is "order+*".
func AnyOf(group string) string { return group + groupWildcard }

// Group returns the name of the group of replicas that share the certificate, or "" for the certificate of a single node.
func (s Subject) Group() string {
	if group, ok := strings.CutSuffix(s.Node, groupWildcard); ok {
		return group
	}
	return ""
}

// NamePrefix returns the common prefix of the node names for which a shared certificate is valid, such as "order+". It returns "" for
// the certificate of a single node.
func (s Subject) NamePrefix() string {
	if s.Group() == "" {
		return ""
	}
	return s.Group() + groupSeparator
}

// Covers reports whether the certificate is valid for the named node. The certificate may name that node, or a group of replicas to
// which the node belongs.
func (s Subject) Covers(node string) bool {
	if prefix := s.NamePrefix(); prefix != "" {
		return len(node) > len(prefix) && strings.HasPrefix(node, prefix)
	}
	return s.Node == node
}

// dnsNames returns the DNS names that encode the node's permissions in its certificate: which modules it may run, and whether it may
// make administrative calls.
func (s Subject) dnsNames() (out []string) {
	for _, m := range s.Modules {
		out = append(out, m+moduleSuffix)
	}
	if s.Operator {
		out = append(out, operatorName)
	}
	return out
}

// validateNode checks that the Subject is valid and names a single node. A join token must not yield a certificate for a whole group
// of replicas.
func (s Subject) validateNode() error {
	if s.Node == "" || len(s.Node) > maxNodeNameBytes || strings.ContainsAny(s.Node, "/?#%"+groupWildcard) {
		return fmt.Errorf("a certificate cannot name the node %.64q", s.Node)
	}
	return s.validateModules()
}

// validate checks the name and the permissions that are to go into a certificate. The name may be that of a node, or of a group of
// replicas.
func (s Subject) validate() error {
	if group, ok := strings.CutSuffix(s.Node, groupWildcard); ok {
		return cmp.Or(validateGroup(group), s.validateModules())
	}
	return s.validateNode()
}

func (s Subject) validateModules() error {
	for _, m := range s.Modules {
		if CheckCluster(m) != nil || strings.Contains(m, ".") {
			return fmt.Errorf("a certificate cannot name the module %.64q", m)
		}
	}
	return nil
}

// withOnlyGatewayModule returns a copy of s that permits only the gateway module, for a second, smaller certificate. It also reports
// whether the node needs that certificate. A gateway's certificate is sent with every forwarded call, and can be too large if it lists
// all modules of the program.
func (s Subject) withOnlyGatewayModule() (Subject, bool) {
	return Subject{Node: s.Node, Modules: []string{gatewayModule}}, len(s.Modules) > maxForwardedModules && slices.Contains(s.Modules, gatewayModule)
}

func nodeURI(cluster, node string) *url.URL {
	if group, ok := strings.CutSuffix(node, groupWildcard); ok {
		return &url.URL{Scheme: uriScheme, Host: cluster, Path: groupPath + group}
	}
	return &url.URL{Scheme: uriScheme, Host: cluster, Path: nodePath + node}
}

// CheckCluster checks that a cluster id can be used in a certificate. The id must be a valid SPIFFE trust domain.
func CheckCluster(id string) error {
	if id == "" || len(id) > 255 || strings.Trim(id, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
		return fmt.Errorf("a certificate cannot name the cluster %q: use small letters, digits, '-', '_' and '.'", id)
	}
	return nil
}

// clusterIDOfCert returns the cluster id in a certificate's SPIFFE URI, or "" if the certificate does not have exactly one such URI.
func clusterIDOfCert(c *x509.Certificate) string {
	if len(c.URIs) != 1 || c.URIs[0].Scheme != uriScheme {
		return ""
	}
	return c.URIs[0].Host
}

// parseSubject extracts the cluster id, and the node's name and permissions, from a certificate.
func parseSubject(c *x509.Certificate) (cluster string, s Subject, err error) {
	cluster = clusterIDOfCert(c)
	if cluster == "" {
		return "", s, errors.New("the certificate has no name of the form " + nodeURI("CLUSTER", "NAME").String() + " or " +
			nodeURI("CLUSTER", AnyOf("NAME")).String())
	}
	node, ok := strings.CutPrefix(c.URIs[0].Path, nodePath)
	if group, many := strings.CutPrefix(c.URIs[0].Path, groupPath); many {
		if err := validateGroup(group); err != nil {
			return "", s, err
		}
		node = AnyOf(group)
	} else if !ok || node == "" || strings.HasSuffix(node, groupWildcard) {
		return "", s, fmt.Errorf("the certificate's name %s is not that of a node or a group", c.URIs[0])
	}
	s.Node = node
	for _, name := range c.DNSNames {
		if module, ok := strings.CutSuffix(name, moduleSuffix); ok {
			s.Modules = append(s.Modules, module)
		}
	}
	s.Operator = slices.Contains(c.DNSNames, operatorName)
	return cluster, s, nil
}

func validateGroup(group string) error {
	if CheckCluster(group) != nil || len(group) > maxGroupBytes || strings.ContainsAny(group[:1], "-_.") {
		return fmt.Errorf("a certificate cannot name the group %.64q: use up to %d small letters, digits, '-', '_' and '.', the first a letter or a digit",
			group, maxGroupBytes)
	}
	return nil
}
