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
	"holon/transport/trust"
	"holon/transport/wake"
)

const (
	// renewalRetryInterval is the time between two attempts while the certificate still counts.
	renewalRetryInterval = time.Hour
	// minRenewalInterval is the time after one that brought no new authority, where the cluster has another.
	minRenewalInterval = 30 * time.Second
	// trustCheckInterval is how often a node looks whom it believes.
	trustCheckInterval = 5 * time.Second
)

// Renewer keeps the credentials of a running node valid, and warns of join tokens that are about to end.
type Renewer struct {
	Credentials Credentials
	Settings    *settings.Settings
	NodeDir     *datadir.NodeDir
	Cluster     *cluster.Cluster
	// SawNewAuthority reports whether the cluster has a newer authority than this node.
	SawNewAuthority func() bool
	// CloseUntrustedPeers closes the connections of nodes that are no longer trusted.
	CloseUntrustedPeers func(context.Context)
	Log                 *slog.Logger

	tokens      tokenMonitor
	lastAttempt time.Time
}

// RegisterMetrics adds the metrics of the certificate and the tokens.
func (r *Renewer) RegisterMetrics(registry prometheus.Registerer) error {
	return errors.Join(registry.Register(r.tokens.metric()), registry.Register(prometheus.CollectorFunc(r.collectCertificateMetrics)))
}

// TokenWarnings describes the join tokens that are about to end.
func (r *Renewer) TokenWarnings() []string { return r.tokens.warnings() }

// Run has this node's certificate renewed in time, or when the cluster has another authority, and sends nodes away that are
// not believed any more, until the cluster is left.
func (r *Renewer) Run() {
	views, stop := r.Cluster.Watch()
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for range views { // it is closed then
		}
	}()
	r.checkTokens()
	wake.Every(ctx, trustCheckInterval, func(ctx context.Context) {
		r.CloseUntrustedPeers(ctx)
		r.renewIfDue(ctx)
		r.checkTokens()
	})
}

func (r *Renewer) renewIfDue(ctx context.Context) {
	b, err := r.Credentials.source.Bundle()
	if err != nil || time.Since(r.lastAttempt) < minRenewalInterval {
		return
	}
	due := r.SawNewAuthority() || time.Now().After(b.Until) || b.NeedsRenewal(time.Now()) && time.Since(r.lastAttempt) > renewalRetryInterval
	if due && (r.Credentials.ownBundlePath == "" || len(r.peerAddrs()) > 0) { // one that has just started knows of none
		r.lastAttempt = time.Now()
		if r.renewOrWarn(ctx, b); r.hasNewAuthority(b) {
			r.lastAttempt = time.Time{} // another removal may follow at once, and leave little time
		}
	}
}

// renewOrWarn asks the other nodes for a certificate, where this node has one from them.
func (r *Renewer) renewOrWarn(ctx context.Context, b *trust.Bundle) {
	switch {
	case r.Credentials.issuer != nil: // it makes its own
	case r.Credentials.ownBundlePath == "":
		r.Log.Warn("replace the bundle: it expires soon, or the cluster has a new authority", "until", b.Until, "bundle", r.Settings.Config.Bundle)
	default:
		if err := renewCertificate(ctx, r.Log, r.NodeDir, b, r.peerAddrs()); err != nil {
			r.Log.Warn("certificate not renewed", "until", b.Until, "err", err)
		}
	}
}

// hasNewAuthority reports whether the node trusts other authorities now than it did with a bundle.
func (r *Renewer) hasNewAuthority(before *trust.Bundle) bool {
	b, err := r.Credentials.source.Bundle()
	if err != nil {
		return false
	}
	then, _ := before.Authorities() // both were read from such text
	now, _ := b.Authorities()
	return !slices.Equal(then, now)
}

// peerAddrs are the gossip addresses of the nodes that are there, and then of all that were told or remembered: a node whose certificate
// has ended sees nobody, or only others that were away with it.
func (r *Renewer) peerAddrs() (addrs []string) {
	for _, node := range r.Cluster.View().Nodes {
		if node.Name != r.NodeDir.Name {
			addrs = append(addrs, node.Gossip)
		}
	}
	for _, seed := range append(seedsAndLastPeers(r.Settings, r.NodeDir), r.Cluster.LostPeerAddrs()...) {
		if addr := cluster.SeedAddr(seed); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// checkTokens does nothing on a node that cannot admit others.
func (r *Renewer) checkTokens() {
	if r.Credentials.issuer != nil {
		r.tokens.check(r.Settings.Config.Data.Dir, r.Log, time.Now())
	}
}

// renewCertificate exchanges a certificate at any node that can.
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

// seedsAndLastPeers are the seeds of a node and the nodes that it has seen last.
func seedsAndLastPeers(s *settings.Settings, nodeDir *datadir.NodeDir) []string {
	last, _ := cluster.LastPeers(nodeDir.Path) // the cluster tells when they cannot be read
	return slices.Concat(s.Config.Join, last)
}

var (
	certificateStartDesc = prometheus.NewDesc("holon_node_certificate_start_timestamp_seconds", "When the node's certificate became valid.", nil, nil)
	certificateEndDesc   = prometheus.NewDesc("holon_node_certificate_end_timestamp_seconds",
		"When the node's certificate expires; 0 while the node cannot get one.", nil, nil)
)

// collectCertificateMetrics reports the validity period of the certificate.
func (r *Renewer) collectCertificateMetrics(to chan<- prometheus.Metric) {
	var start, end int64
	if b, err := r.Credentials.source.Bundle(); err == nil {
		start, end = b.From.Unix(), b.Until.Unix()
	}
	to <- prometheus.MustNewConstMetric(certificateStartDesc, prometheus.GaugeValue, float64(start))
	to <- prometheus.MustNewConstMetric(certificateEndDesc, prometheus.GaugeValue, float64(end))
}
