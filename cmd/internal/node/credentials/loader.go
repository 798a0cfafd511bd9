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
	"holon/configs/runtime/loader"
	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
)

// Loader finds or creates the credentials of a starting node.
type Loader struct {
	Settings *settings.Settings
	// FlagModules lists the modules in the node's -m flag. Settings may list different modules, if some have moved to or from this
	// node.
	FlagModules []string
	Log         *slog.Logger
	// Signals delivers the signals that interrupt the wait for a certificate.
	Signals <-chan os.Signal
}

// Load returns the node's certificate and key, from the first of these sources that applies:
//   - the setting cluster_secret, or the certificate file in the setting bundle
//   - the certificate that the node saved when it joined the cluster
//   - a join token, which another node exchanges for a certificate
//   - the data dir's certificate authority, which is created if necessary
func (l *Loader) Load(ctx context.Context, nodeDir *datadir.NodeDir) (Credentials, error) {
	s := l.Settings
	if s.Config.ClusterSecret != "" {
		return l.deriveFromSecret(nodeDir.Name)
	}
	if s.Config.Bundle != "" {
		return l.loadFromBundleFile(nodeDir.Name)
	}
	bundlePath := filepath.Join(nodeDir.Path, BundleFile)
	bundleText, err := datadir.ReadIfExists(bundlePath)
	if err != nil {
		return Credentials{}, err
	}
	if len(bundleText) > 0 {
		if c, err := l.loadFromNodeDir(ctx, nodeDir, bundlePath); err == nil || s.JoinToken == "" {
			return c, err
		}
	}
	if token, err := l.parseJoinTokenIfNeeded(s.JoinToken); err != nil {
		return Credentials{}, err
	} else if token != nil {
		if err := l.joinWithToken(ctx, nodeDir, *token); err != nil {
			return Credentials{}, err
		}
		source, err := trust.File(bundlePath, l.Log)
		return Credentials{source: source, ownBundlePath: bundlePath}, err
	}
	a, err := l.loadOrCreateAuthority(nodeDir.Name)
	if err != nil {
		return Credentials{}, err
	}
	l.warnIfClusterIDsDiffer(a, nodeDir)
	return l.selfIssueCredentials(a, nodeDir.Name), nil
}

// deriveFromSecret derives the credentials from the cluster secret. The certificate has operator rights, since any holder of the secret
// could create such a certificate anyway.
func (l *Loader) deriveFromSecret(node string) (Credentials, error) {
	s := l.Settings
	if s.Origin(clusterSecretSetting).Layer == loader.FromFlag {
		l.Log.Warn("every user of this machine can read the cluster secret in the process list", "hint", "set HOLON_CLUSTER_SECRET or HOLON_CLUSTER_SECRET_FILE instead")
	}
	read := newSecretReloader(s.Origin(clusterSecretSetting).File, s.Config.ClusterSecret)
	source, err := trust.FromSecrets(read, trust.Subject{Node: node, Modules: modulesForSelfIssuedCert(s), Operator: true}, l.Log)
	return Credentials{source: source, FromClusterSecret: true}, err
}

// loadFromBundleFile loads the certificate and key from the file or folder given with --bundle. An operator or another tool maintains that
// file.
func (l *Loader) loadFromBundleFile(node string) (Credentials, error) {
	c := l.Settings.Config
	source, err := trust.File(c.Bundle, l.Log)
	if err != nil {
		return Credentials{}, invalidBundleError(err)
	}
	keys, err := readGossipKeys(l.Settings)
	if err == nil && keys != "" {
		source, err = trust.WithGossipKeys(source, newSecretReloader(c.Gossip.KeyFile, keys), l.Log)
	}
	if err != nil {
		return Credentials{}, err
	}
	b, err := source.Bundle()
	if err != nil {
		return Credentials{}, err
	}
	out := Credentials{source: source}
	if b.Group() != "" { // other nodes adopt the ID of the peers that they join, which may differ from the authority's name
		out.groupClusterID = b.Cluster
	}
	return out, l.validateBundle(b, node)
}

// loadFromNodeDir loads the credentials that the node saved when it joined the cluster.
//
// If the certificate has expired, loadFromNodeDir tries to renew it, because peers would refuse the node. A failed renewal is no error,
// because this node may be the only one left.
func (l *Loader) loadFromNodeDir(ctx context.Context, nodeDir *datadir.NodeDir, path string) (Credentials, error) {
	source, err := trust.File(path, l.Log)
	if err != nil {
		return Credentials{}, err
	}
	b, err := source.Bundle()
	if err == nil {
		err = l.validateBundle(b, nodeDir.Name)
	}
	if err == nil && !time.Now().Before(b.Until) {
		if err := renewCertificate(ctx, l.Log, nodeDir, b, seedAndLastPeerAddrs(l.Settings, nodeDir)); err != nil {
			l.Log.Warn("this node's certificate has expired, and there is no new one yet", "ended", b.Until, "err", err)
		}
	}
	return Credentials{source: source, ownBundlePath: path}, err
}

func invalidBundleError(err error) error {
	return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "holon cluster inspect FILE shows what a bundle has"}
}

// selfIssueCredentials returns the credentials of a node that has the private key of the cluster's certificate authority. Such a node signs
// its own certificate, and the certificates of nodes that join.
func (l *Loader) selfIssueCredentials(a *trust.Authority, node string) Credentials {
	dir := l.Settings.Config.Data.Dir
	currentAuthority := newAuthorityReloader(dir, a, l.Log)
	issuer := trust.NewCertIssuer(currentAuthority, JoinTokenStore(dir), l.Log)
	issuer.OnAdmit(func(subject trust.Subject) {
		// A failure to record the certificate is only logged, because a full disk must not prevent renewals.
		if err := RecordIssuedCertificate(dir, CertificateRecord{Node: subject.Node, How: IssuedOnRequest}); err != nil {
			l.Log.Warn("certificate not recorded: holon cluster remove may need --force for that node", "err", err)
		}
	})
	return Credentials{source: trust.IssuedBy(currentAuthority, trust.Subject{Node: node, Modules: modulesForSelfIssuedCert(l.Settings), Operator: true}), issuer: issuer}
}

// modulesForSelfIssuedCert returns the modules that a node allows itself to run when it signs its own certificate. These are all
// modules of the program, because any of them may move here. Only the gateway cannot move, so it is listed only if the node runs it.
func modulesForSelfIssuedCert(s *settings.Settings) []string {
	return slices.DeleteFunc(slices.Clone(s.Program.ModuleNames()), func(m string) bool { return m == string(contract.Gateway) && !s.RunsModule(m) })
}

// parseJoinTokenIfNeeded parses the node's join token. It returns nil if the text is empty, or if the token is not needed. A token is not
// needed if this data dir's own certificate authority issued it: the node can then sign its own certificate.
func (l *Loader) parseJoinTokenIfNeeded(text string) (*trust.Token, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // nil means that no token is needed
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

// loadOrCreateAuthority returns the data dir's certificate authority, and creates one if necessary. It fails if the node belongs to a
// cluster whose authority is elsewhere. The error then explains how to get a join token.
func (l *Loader) loadOrCreateAuthority(node string) (*trust.Authority, error) {
	s := l.Settings
	a, err := ReadAuthority(s.Config.Data.Dir)
	switch seeds := s.Config.Join; {
	case errors.Is(err, trust.ErrNoKey):
		return nil, l.joinTokenRequiredError(node, ", because other nodes of %s have joined a cluster", s.Config.Data.Dir)
	case a != nil || err != nil:
		return a, err
	case len(seeds) > 0 && !slices.ContainsFunc(seeds, isLocalSeed) && !s.Config.InsecureNetwork:
		return nil, l.joinTokenRequiredError(node, ": the nodes of %s require proof that it belongs to their cluster (the first node of a cluster starts without --join)", seeds[0])
	}
	return CreateAuthority(s.Config.Data.Dir, len(s.Config.Join) > 0)
}

// isLocalSeed reports whether an address from --join is a loopback address. An invalid address counts as local too.
func isLocalSeed(seed string) bool {
	host, _, err := net.SplitHostPort(cluster.SeedAddr(seed))
	return err != nil || strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// validateBundle checks that the certificate in b is valid for this node's name and modules. If the node gossips over the network, b
// must also contain the key that encrypts gossip.
func (l *Loader) validateBundle(b *trust.Bundle, node string) error {
	if !b.Covers(node) {
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("the certificate is for node %s, and this one is %s", b.Node, node),
			Next: "leave --name out, or get a certificate for that name"}
	}
	for _, m := range l.Settings.Placed {
		switch {
		case slices.Contains(b.Modules, m):
		case l.Settings.Config.Bundle != "":
			return l.moduleNotInBundleError(b, m)
		default:
			return l.joinTokenRequiredError(node, ": its current certificate is only for %s", formatModules(b.Modules))
		}
	}
	if c := l.Settings.Config; !b.HasGossipKey() && !terminal.IsLoopback(c.Gossip.Addr) && !c.InsecureNetwork {
		return &exit.Error{Code: exit.Config, Text: "the bundle has no gossip key, so nodes on other machines ignore the gossip of this node",
			Next: "put the output of holon cluster secret into a file, the same on all nodes, and name it with --gossip-key-file"}
	}
	return nil
}

// joinTokenRequiredError returns an error that says "node NAME needs a certificate", followed by the formatted reason. Its advice explains
// how to get a join token.
func (l *Loader) joinTokenRequiredError(node, reason string, args ...any) error {
	return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("node %s needs a certificate", node) + fmt.Sprintf(reason, args...),
		Next: "where the cluster was started: " + formatCreateTokenCommand(l.Settings.Placed) + "   (it prints what to type here)\n" +
			"    or give all nodes the same HOLON_CLUSTER_SECRET: holon cluster secret prints one"}
}

// moduleNotInBundleError returns the error for a module that the node's certificate file does not allow. Its advice explains how to get a
// new file.
func (l *Loader) moduleNotInBundleError(b *trust.Bundle, module string) error {
	hint := "get another: " + formatCreateBundleCommand(b, l.Settings.Placed)
	if slices.Contains(l.FlagModules, module) { // otherwise the module has moved here, and changing -m would not help
		hint = fmt.Sprintf("run it with -m %s, or %s", settings.ModulesFlagValue(b.Modules), hint)
	}
	return moduleNotAllowedError(b, module, hint)
}

// warnIfClusterIDsDiffer warns if the certificate authority and the data dir belong to different clusters. That happens when an old
// authority is restored into a data dir that has already started a new cluster.
//
// The IDs also differ, harmlessly, if the node has joined other nodes on the same machine. So there is no warning if the node has
// saved the addresses of peers.
func (l *Loader) warnIfClusterIDsDiffer(a *trust.Authority, nodeDir *datadir.NodeDir) {
	id, _ := datadir.ClusterIDFile{DataDir: l.Settings.Config.Data.Dir}.Get() // package cluster reports errors of these two reads
	peers, _ := cluster.LastPeers(nodeDir.Path)
	if id != "" && id != a.Cluster() && len(peers) == 0 && trust.CheckCluster(id) == nil {
		l.Log.Warn("the authority and the data dir belong to different clusters", "authority", a.Cluster(), "data_dir", id,
			"hint", "to restore the first node of a cluster, put the copy of its folder "+datadir.AuthorityDir+" into an empty data dir")
	}
}
