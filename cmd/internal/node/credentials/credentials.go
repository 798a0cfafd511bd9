package credentials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/trust"
)

// BundleFile is in the folder of a node that was admitted to the cluster of another data dir.
const BundleFile = "bundle.pem"

// Credentials are what a node proves itself with.
type Credentials struct {
	source trust.Source
	// porter is there where the cluster's authority is.
	porter *trust.CertIssuer
	// own is the file of a certificate that this node has renewed by itself, empty for others.
	own string
	// Secret says that they come from cluster_secret.
	Secret bool
	// cluster is the id in a certificate for a group, empty for others.
	cluster string
}

// Door is what others come in by. links is nil, except in a node of holon chaos.
func (c Credentials) Door(insecure bool, links program.Links) (*trust.PeerAuth, error) {
	source := c.source
	if links != nil {
		source = struct { // the door finds the methods of both
			trust.Source
			program.Links
		}{source, links}
	}
	d, err := trust.NewPeerAuth(source, insecure)
	if err == nil && c.porter != nil {
		d.SetCertIssuer(c.porter)
	}
	return d, err
}

// Status is nil while the certificate cannot be read.
func (c Credentials) Status(insecure bool) *admin.TrustStatus {
	b, err := c.source.Bundle()
	if err != nil {
		return nil
	}
	return &admin.TrustStatus{Cluster: b.Cluster, ExpiresAt: b.Until, Operator: b.Operator, Authority: c.porter != nil, Insecure: insecure, Secret: c.Secret}
}

// Loader finds the credentials of a node that starts.
type Loader struct {
	Settings *settings.Settings
	// Flags are the modules of -m, before moves have corrected them.
	Flags []string
	Log   *slog.Logger
	// Signals end the wait for a certificate.
	Signals <-chan os.Signal
}

// Load finds those of a node, in this order: the cluster secret or the bundle of the settings, the one that it was given when it joined, a
// token, and the authority of its data dir, which is made for the first node there.
func (l *Loader) Load(ctx context.Context, f *datadir.NodeDir) (Credentials, error) {
	s := l.Settings
	if s.Config.ClusterSecret != "" {
		return l.fromSecret(f.Name)
	}
	if s.Config.Bundle != "" {
		return l.fromBundle(f.Name)
	}
	own := filepath.Join(f.Path, BundleFile)
	there, err := datadir.ReadIfExists(own)
	if err != nil {
		return Credentials{}, err
	}
	if len(there) > 0 {
		source, err := trust.File(own, l.Log)
		if err == nil {
			err = l.fits(source, f.Name)
		}
		if err == nil || s.Token == "" {
			c := Credentials{source: source, own: own}
			if err == nil {
				l.renewEnded(ctx, c, f)
			}
			return c, err
		}
	}
	if token, err := l.needed(s.Token); err != nil {
		return Credentials{}, err
	} else if token != nil {
		if err := l.join(ctx, f, *token); err != nil {
			return Credentials{}, err
		}
		source, err := trust.File(own, l.Log)
		return Credentials{source: source, own: own}, err
	}
	a, err := l.authority(f.Name)
	if err != nil {
		return Credentials{}, err
	}
	l.warnOfOtherCluster(a, f)
	return l.signer(a, f.Name), nil
}

// signer returns the credentials of a node whose data dir has the key of the authority.
func (l *Loader) signer(a *trust.Authority, node string) Credentials {
	dir := l.Settings.Config.Data.Dir
	present := presentAuthority(dir, a, l.Log)
	porter := trust.NewCertIssuer(present, InvitationsOf(dir), l.Log)
	porter.OnAdmit(func(who trust.Subject) {
		if err := RecordIssued(dir, Issued{Node: who.Node, How: IssuedOnRequest}); err != nil { // a full disk must not let certificates expire
			l.Log.Warn("certificate not recorded: holon cluster remove may need --force for that node", "err", err)
		}
	})
	return Credentials{source: trust.IssuedBy(present, trust.Subject{Node: node, Modules: selfSigned(l.Settings), Operator: true}), porter: porter}
}

// needed returns the token that the node was started with, nil where it has none or is of that cluster already.
func (l *Loader) needed(text string) (*trust.Token, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // as it says
	}
	token, err := trust.ParseToken(text)
	if err != nil {
		return nil, &exit.Error{Code: exit.Config, Text: err.Error(), Next: "holon token create, where the cluster was started"}
	}
	a, err := ReadAuthority(l.Settings.Config.Data.Dir)
	if errors.Is(err, trust.ErrNoKey) || err == nil && (a == nil || !token.IsIssuedBy(a)) {
		return &token, nil
	}
	return nil, err
}

// InvitationsOf are the tokens that were made in a data dir.
func InvitationsOf(dataDir string) trust.Invitations {
	return trust.InvitationsIn(filepath.Join(dataDir, datadir.AuthorityDir, "tokens"))
}

// authority returns that of the data dir, or says what a node needs that cannot have one.
func (l *Loader) authority(node string) (*trust.Authority, error) {
	s := l.Settings
	a, err := ReadAuthority(s.Config.Data.Dir)
	switch elsewhere, only := joinsElsewhere(s); {
	case errors.Is(err, trust.ErrNoKey):
		return nil, l.needsToken(node, ", because other nodes of %s have joined a cluster", s.Config.Data.Dir)
	case a != nil || err != nil:
		return a, err
	case only && !s.Config.InsecureNetwork:
		return nil, l.needsToken(node, ": the nodes of %s require proof that it belongs to their cluster (the first node of a cluster starts without --join)", elsewhere)
	}
	return FoundAuthority(s.Config.Data.Dir, len(s.Config.Join) > 0)
}

// needsToken tells how to get one.
func (l *Loader) needsToken(node, why string, args ...any) error {
	return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("node %s needs a certificate", node) + fmt.Sprintf(why, args...),
		Next: "where the cluster was started: " + tokenCommand(l.Settings.Placed) + "   (it prints what to type here)\n" +
			"    or give all nodes the same HOLON_CLUSTER_SECRET: holon cluster secret prints one"}
}

// joinsElsewhere returns the first seed, and whether all are where nobody is believed without a certificate.
func joinsElsewhere(s *settings.Settings) (first string, only bool) {
	for _, seed := range s.Config.Join {
		host, _, err := net.SplitHostPort(cluster.SeedAddr(seed))
		if err != nil || strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback() {
			return "", false
		}
	}
	if len(s.Config.Join) == 0 {
		return "", false
	}
	return s.Config.Join[0], true
}

// fits holds a bundle against what the node is to be.
func (l *Loader) fits(source trust.Source, node string) error {
	b, err := source.Bundle()
	if err != nil {
		return err
	}
	if !b.Covers(node) {
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("the certificate is for node %s, and this one is %s", b.Node, node),
			Next: "leave --name out, or get a certificate for that name"}
	}
	for _, m := range l.Settings.Placed {
		switch {
		case slices.Contains(b.Modules, m):
		case l.Settings.Config.Bundle != "":
			return l.needsBundle(b, m)
		default:
			return l.needsToken(node, ": the one that it has is for %s", listed(b.Modules))
		}
	}
	if c := l.Settings.Config; !b.HasGossipKey() && !terminal.IsLoopback(c.Gossip.Addr) && !c.InsecureNetwork {
		return &exit.Error{Code: exit.Config, Text: "the bundle has no gossip key, so nodes on other machines ignore the gossip of this node",
			Next: "put the output of holon cluster secret into a file, the same on all nodes, and name it with --gossip-key-file"}
	}
	return nil
}
