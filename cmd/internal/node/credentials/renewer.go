package credentials

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cluster"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/settings"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

const (
	// renewalRetryInterval is the time between attempts to renew a certificate that is still valid.
	renewalRetryInterval = time.Hour
	// minRenewalInterval is the time between urgent attempts to renew a certificate. A renewal is urgent if the certificate has
	// expired, or if the cluster has a new certificate authority.
	minRenewalInterval = 30 * time.Second
	// trustCheckInterval is how often a node checks its certificate, its peers and the join tokens.
	trustCheckInterval = 5 * time.Second
)

// CertificateRenewer keeps the credentials of a running node valid, and warns of join tokens that are about to expire or be used up.
type CertificateRenewer struct {
	Credentials Credentials
	Settings    *settings.Settings
	NodeDir     *datadir.NodeDir
	Cluster     *cluster.Cluster
	// SawNewAuthority reports whether a peer has presented a certificate from a certificate authority that this node does not trust
	// yet.
	SawNewAuthority func() bool
	// CloseUntrustedPeers closes the connections of nodes that are no longer trusted.
	CloseUntrustedPeers func(context.Context)
	Log                 *slog.Logger

	tokens      joinTokenMonitor
	lastAttempt time.Time
}

// RegisterMetrics registers the metrics for the certificate and the join tokens.
func (r *CertificateRenewer) RegisterMetrics(registry prometheus.Registerer) error {
	return errors.Join(registry.Register(r.tokens.metric()), registry.Register(prometheus.CollectorFunc(r.collectCertificateMetrics)))
}

// TokenWarnings returns the current warnings about join tokens.
func (r *CertificateRenewer) TokenWarnings() []string { return r.tokens.warnings() }

// Run renews the node's certificate before it expires, or when the cluster has a new certificate authority. It also disconnects peers
// that are no longer trusted. It returns when the node has left the cluster.
func (r *CertificateRenewer) Run() {
	views, stop := r.Cluster.Watch()
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for range views { // the channel is closed when the node leaves the cluster
		}
	}()
	r.checkTokens()
	wake.Every(ctx, trustCheckInterval, func(ctx context.Context) {
		r.CloseUntrustedPeers(ctx)
		r.renewIfDue(ctx)
		r.checkTokens()
	})
}

func (r *CertificateRenewer) renewIfDue(ctx context.Context) {
	b, err := r.Credentials.source.Bundle()
	if err != nil || time.Since(r.lastAttempt) < minRenewalInterval {
		return
	}
	due := r.SawNewAuthority() || time.Now().After(b.Until) || b.NeedsRenewal(time.Now()) && time.Since(r.lastAttempt) > renewalRetryInterval
	if due && (r.Credentials.ownBundlePath == "" || len(r.peerAddrs()) > 0) { // a node that has just started may have no peer addresses yet
		r.lastAttempt = time.Now()
		if r.renewCertificateOrWarn(ctx, b); r.trustedCAsChangedSince(b) {
			r.lastAttempt = time.Time{} // allow the next renewal at once: the authority may change again, with a short deadline
		}
	}
}

// renewCertificateOrWarn requests a new certificate from the peers, if the node joined with a token. If an operator supplied the certificate
// file, it only logs a warning to replace the file.
func (r *CertificateRenewer) renewCertificateOrWarn(ctx context.Context, b *trust.Bundle) {
	switch {
	case r.Credentials.issuer != nil: // the node signs its own certificate
	case r.Credentials.ownBundlePath == "":
		r.Log.Warn("replace the bundle: it expires soon, or the cluster has a new authority", "until", b.Until, "bundle", r.Settings.Config.Bundle)
	default:
		if err := renewCertificate(ctx, r.Log, r.NodeDir, b, r.peerAddrs()); err != nil {
			r.Log.Warn("certificate not renewed", "until", b.Until, "err", err)
		}
	}
}

// trustedCAsChangedSince reports whether the node's trusted certificate authorities have changed since the given credentials were read.
func (r *CertificateRenewer) trustedCAsChangedSince(before *trust.Bundle) bool {
	b, err := r.Credentials.source.Bundle()
	if err != nil {
		return false
	}
	then, _ := before.Authorities() // cannot fail, because both bundles were parsed from this encoding
	now, _ := b.Authorities()
	return !slices.Equal(then, now)
}

// peerAddrs returns the addresses of the nodes from which to request a new certificate. Current members come first, followed by the
// addresses from --join and earlier peers.
//
// The members alone are not enough. A node with an expired certificate sees no members, or only members whose certificates have
// expired too.
func (r *CertificateRenewer) peerAddrs() (addrs []string) {
	for _, node := range r.Cluster.View().Nodes {
		if node.Name != r.NodeDir.Name {
			addrs = append(addrs, node.Gossip)
		}
	}
	return slices.Concat(addrs, seedAndLastPeerAddrs(r.Settings, r.NodeDir), r.Cluster.LostPeerAddrs()) // resolveSeeds drops duplicates
}

// checkTokens updates the warnings about join tokens. It does nothing on a node that cannot issue certificates.
func (r *CertificateRenewer) checkTokens() {
	if r.Credentials.issuer != nil {
		r.tokens.check(r.Settings.Config.Data.Dir, r.Log, time.Now())
	}
}

// renewCertificate requests a new certificate from the nodes at addrs, and saves it in the node's folder.
func renewCertificate(ctx context.Context, log *slog.Logger, nodeDir *datadir.NodeDir, b *trust.Bundle, addrs []string) error {
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	renewed, err := requestCertificate(ctx, log, addrs, func(ctx context.Context, addr string) (*trust.Bundle, error) {
		return b.Renew(ctx, new(net.Dialer).DialContext, addr)
	})
	if err != nil {
		return err
	}
	log.Info("certificate renewed", telemetry.AuditKey, "renewal", "node", renewed.Node, "until", renewed.Until)
	return saveBundle(nodeDir, renewed)
}

// seedAndLastPeerAddrs returns the addresses from --join, and those of the peers that the node saw last.
func seedAndLastPeerAddrs(s *settings.Settings, nodeDir *datadir.NodeDir) []string {
	last, _ := cluster.LastPeers(nodeDir.Path) // package cluster reports this error
	return slices.Concat(s.Config.Join, last)
}

var (
	certificateStartDesc = prometheus.NewDesc("holon_node_certificate_start_timestamp_seconds", "When the node's certificate became valid.", nil, nil)
	certificateEndDesc   = prometheus.NewDesc("holon_node_certificate_end_timestamp_seconds",
		"When the node's certificate expires; 0 while the node cannot get one.", nil, nil)
)

// collectCertificateMetrics reports to Prometheus when the node's certificate became valid and when it expires. As a side effect, the
// certificate is renewed or reloaded if that is due.
func (r *CertificateRenewer) collectCertificateMetrics(to chan<- prometheus.Metric) {
	var start, end int64
	if b, err := r.Credentials.source.Bundle(); err == nil {
		start, end = b.From.Unix(), b.Until.Unix()
	}
	to <- prometheus.MustNewConstMetric(certificateStartDesc, prometheus.GaugeValue, float64(start))
	to <- prometheus.MustNewConstMetric(certificateEndDesc, prometheus.GaugeValue, float64(end))
}
