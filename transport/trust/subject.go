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
	// signingMarker says that the node is of a release in which gateways give their word for who asks, and others pass it on.
	signingMarker = "signs.holon"
	// maxNodeNameBytes is the most bytes that the name of a node has.
	maxNodeNameBytes = 128
)

// A certificate for a group is held by any number of replicas. Each has a name of the form GROUP+OWN. No other node gets a name with
// that sign in it, and no group has it in its own, so a holder cannot take the name of a node outside its group.
const (
	groupSeparator = "+"
	// groupWildcard stands for the replica's own part of the name, in the Subject of a group.
	groupWildcard = groupSeparator + "*"
	maxGroupBytes = 32
)

// Subject is what a certificate says of a node.
type Subject struct {
	// Node is its name, or AnyOf its group.
	Node    string
	Modules []string
	// Operator lets the node ask others what only operators may: to drain, to make somebody an admin.
	Operator bool
}

// AnyOf returns what stands for all nodes of a group, such as "order+*". It is the Node in the Subject of the group's certificate.
func AnyOf(group string) string { return group + groupWildcard }

// Group returns the group that the certificate is for, and is empty for that of one node.
func (s Subject) Group() string {
	if group, ok := strings.CutSuffix(s.Node, groupWildcard); ok {
		return group
	}
	return ""
}

// NamePrefix returns what the names of a group's nodes begin with, and is empty for the certificate of one node.
func (s Subject) NamePrefix() string {
	if s.Group() == "" {
		return ""
	}
	return s.Group() + groupSeparator
}

// Covers reports whether the certificate is for a node of that name, or for its group.
func (s Subject) Covers(node string) bool {
	if prefix := s.NamePrefix(); prefix != "" {
		return len(node) > len(prefix) && strings.HasPrefix(node, prefix)
	}
	return s.Node == node
}

// dnsNames are those that the certificate has beside the node's own.
func (s Subject) dnsNames() (out []string) {
	for _, m := range s.Modules {
		out = append(out, m+moduleSuffix)
	}
	if s.Operator {
		out = append(out, operatorName)
	}
	return out
}

// validateNode is for the subject of one node. It refuses a group, so a token cannot be used for one.
func (s Subject) validateNode() error {
	if s.Node == "" || len(s.Node) > maxNodeNameBytes || strings.ContainsAny(s.Node, "/?#%"+groupWildcard) {
		return fmt.Errorf("a certificate cannot name the node %.64q", s.Node)
	}
	return s.validateModules()
}

// validate is for the subject of a node or a group.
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

// compact returns the subject of a second certificate for the node's key, and whether one is needed. A gateway's certificate goes with each
// call that is passed on, and one that the node signs itself names all modules of the program.
func (s Subject) compact() (Subject, bool) {
	return Subject{Node: s.Node, Modules: []string{gatewayModule}}, len(s.Modules) > maxForwardedModules && slices.Contains(s.Modules, gatewayModule)
}

func nodeURI(cluster, node string) *url.URL {
	if group, ok := strings.CutSuffix(node, groupWildcard); ok {
		return &url.URL{Scheme: uriScheme, Host: cluster, Path: groupPath + group}
	}
	return &url.URL{Scheme: uriScheme, Host: cluster, Path: nodePath + node}
}

func hasSigningMarker(c *x509.Certificate) bool { return slices.Contains(c.DNSNames, signingMarker) }

// CheckCluster holds the id of a cluster to what a certificate can name, which is what SPIFFE allows for a domain of trust.
func CheckCluster(id string) error {
	odd := strings.IndexFunc(id, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && !strings.ContainsRune("-_.", r)
	})
	if id == "" || len(id) > 255 || odd >= 0 {
		return fmt.Errorf("a certificate cannot name the cluster %q: use small letters, digits, '-', '_' and '.'", id)
	}
	return nil
}

func certCluster(c *x509.Certificate) string {
	if len(c.URIs) != 1 || c.URIs[0].Scheme != uriScheme {
		return ""
	}
	return c.URIs[0].Host
}

// parseSubject reads a node's certificate.
func parseSubject(c *x509.Certificate) (cluster string, s Subject, err error) {
	cluster = certCluster(c)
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
