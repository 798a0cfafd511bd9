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
	"time"

	"holon/cluster"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/transport/contract"
	"holon/transport/trust"
)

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
		if c, err := l.fromNodeDir(ctx, f, own); err == nil || s.JoinToken == "" {
			return c, err
		}
	}
	if token, err := l.needed(s.JoinToken); err != nil {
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

// fromSecret returns the credentials of a node with a cluster secret. It is an operator: with the secret it could make itself one.
func (l *Loader) fromSecret(node string) (Credentials, error) {
	s := l.Settings
	if s.Origin(secretKey).Layer == configs.FromFlag {
		l.Log.Warn("every user of this machine can read the cluster secret in the process list", "hint", "set HOLON_CLUSTER_SECRET or HOLON_CLUSTER_SECRET_FILE instead")
	}
	read := following(s.Origin(secretKey).File, s.Config.ClusterSecret)
	source, err := trust.FromSecrets(read, trust.Subject{Node: node, Modules: selfSigned(s), Operator: true}, l.Log)
	return Credentials{source: source, Secret: true}, err
}

// fromBundle returns the credentials of a node whose certificate somebody else writes.
func (l *Loader) fromBundle(node string) (Credentials, error) {
	c := l.Settings.Config
	source, err := trust.File(c.Bundle, l.Log)
	if err != nil {
		return Credentials{}, badBundle(err)
	}
	keys, err := gossipKeys(l.Settings)
	if err == nil && keys != "" {
		source, err = trust.WithGossipKeys(source, following(c.Gossip.KeyFile, keys), l.Log)
	}
	if err != nil {
		return Credentials{}, err
	}
	b, err := source.Bundle()
	if err != nil {
		return Credentials{}, err
	}
	out := Credentials{source: source}
	if b.Group() != "" { // others take the id of the nodes that they join, which may differ from their authority's name
		out.cluster = b.Cluster
	}
	return out, l.fits(b, node)
}

// fromNodeDir returns the credentials that the node received when it joined.
func (l *Loader) fromNodeDir(ctx context.Context, f *datadir.NodeDir, path string) (Credentials, error) {
	source, err := trust.File(path, l.Log)
	if err != nil {
		return Credentials{}, err
	}
	b, err := source.Bundle()
	if err == nil {
		err = l.fits(b, f.Name)
	}
	if err == nil && !time.Now().Before(b.Until) {
		if err := renew(ctx, l.Log, f, b, known(l.Settings, f)); err != nil {
			l.Log.Warn("this node's certificate has expired, and there is no new one yet", "ended", b.Until, "err", err)
		}
	}
	return Credentials{source: source, own: path}, err
}

func badBundle(err error) error {
	return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "holon cluster inspect FILE shows what a bundle has"}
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

// selfSigned returns the modules for the certificate of a node that can sign any: all that may move to it. The gateway does not move.
func selfSigned(s *settings.Settings) []string {
	return slices.DeleteFunc(slices.Clone(s.Program.ModuleNames()), func(m string) bool { return m == string(contract.Gateway) && !s.Runs(m) })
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

// authority returns that of the data dir, or says what a node needs that cannot have one.
func (l *Loader) authority(node string) (*trust.Authority, error) {
	s := l.Settings
	a, err := ReadAuthority(s.Config.Data.Dir)
	switch seeds := s.Config.Join; {
	case errors.Is(err, trust.ErrNoKey):
		return nil, l.needsToken(node, ", because other nodes of %s have joined a cluster", s.Config.Data.Dir)
	case a != nil || err != nil:
		return a, err
	case len(seeds) > 0 && !slices.ContainsFunc(seeds, isLocalSeed) && !s.Config.InsecureNetwork:
		return nil, l.needsToken(node, ": the nodes of %s require proof that it belongs to their cluster (the first node of a cluster starts without --join)", seeds[0])
	}
	return FoundAuthority(s.Config.Data.Dir, len(s.Config.Join) > 0)
}

// isLocalSeed reports whether a seed is on this machine, or has no valid address.
func isLocalSeed(seed string) bool {
	host, _, err := net.SplitHostPort(cluster.SeedAddr(seed))
	return err != nil || strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// fits holds a bundle against what the node is to be.
func (l *Loader) fits(b *trust.Bundle, node string) error {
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

// needsToken tells how to get one.
func (l *Loader) needsToken(node, why string, args ...any) error {
	return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("node %s needs a certificate", node) + fmt.Sprintf(why, args...),
		Next: "where the cluster was started: " + tokenCommand(l.Settings.Placed) + "   (it prints what to type here)\n" +
			"    or give all nodes the same HOLON_CLUSTER_SECRET: holon cluster secret prints one"}
}

// needsBundle is for a node that is to run a module which its bundle does not name.
func (l *Loader) needsBundle(b *trust.Bundle, module string) error {
	next := "get another: " + bundleCommand(b, l.Settings.Placed)
	if slices.Contains(l.Flags, module) { // else it has moved here, and runs whatever -m says
		next = fmt.Sprintf("run it with -m %s, or %s", settings.ModulesFlag(b.Modules), next)
	}
	return lacksModule(b, module, next)
}

// warnOfOtherCluster tells of a key that was put back into a data dir which has begun a cluster of its own meanwhile. A data dir that has
// joined others on its machine has their id and its own authority too, but it remembers them.
func (l *Loader) warnOfOtherCluster(a *trust.Authority, f *datadir.NodeDir) {
	id, _ := datadir.ClusterID{DataDir: l.Settings.Config.Data.Dir}.Get() // the cluster tells when these cannot be read
	peers, _ := cluster.LastPeers(f.Path)
	if id != "" && id != a.Cluster() && len(peers) == 0 && trust.CheckCluster(id) == nil {
		l.Log.Warn("the authority and the data dir belong to different clusters", "authority", a.Cluster(), "data_dir", id,
			"hint", "to restore the first node of a cluster, put the copy of its folder "+datadir.AuthorityDir+" into an empty data dir")
	}
}
