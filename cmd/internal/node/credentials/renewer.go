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
	// renewalPause is the time between two attempts while the certificate still counts.
	renewalPause = time.Hour
	// renewalAgain is the time after one that brought no new authority, where the cluster has another.
	renewalAgain = 30 * time.Second
	// trustPause is how often a node looks whom it believes.
	trustPause = 5 * time.Second
)

// Renewer keeps the credentials of a running node valid, and warns of join tokens that are about to end.
type Renewer struct {
	Credentials Credentials
	Settings    *settings.Settings
	Folder      *datadir.NodeDir
	Cluster     *cluster.Cluster
	// Outdated reports whether the cluster has a newer authority than this node.
	Outdated func() bool
	// Review closes the connections of nodes that are no longer trusted.
	Review func(context.Context)
	Log    *slog.Logger

	tokens tokenWatch
	tried  time.Time
}

// Register adds the metrics of the certificate and the tokens.
func (r *Renewer) Register(to prometheus.Registerer) error {
	return errors.Join(to.Register(r.tokens.metric()), to.Register(prometheus.CollectorFunc(r.collectCertificateMetrics)))
}

// TokenWarnings describes the join tokens that are about to end.
func (r *Renewer) TokenWarnings() []string { return r.tokens.warnings() }

// Run has this node's certificate renewed in time, or when the cluster has another authority, and sends nodes away that are
// not believed any more, until the cluster is left.
func (r *Renewer) Run() {
	left, stop := r.Cluster.Watch()
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for range left { // it is closed then
		}
	}()
	r.lookAtTokens()
	wake.Every(ctx, trustPause, func(ctx context.Context) {
		r.Review(ctx)
		r.renewIfDue(ctx)
		r.lookAtTokens()
	})
}

func (r *Renewer) renewIfDue(ctx context.Context) {
	b, err := r.Credentials.source.Bundle()
	if err != nil || time.Since(r.tried) < renewalAgain {
		return
	}
	due := r.Outdated() || time.Now().After(b.Until) || b.NeedsRenewal(time.Now()) && time.Since(r.tried) > renewalPause
	if due && (r.Credentials.own == "" || len(r.others()) > 0) { // one that has just started knows of none
		r.tried = time.Now()
		if r.renewed(ctx, b); r.hasNewAuthority(b) {
			r.tried = time.Time{} // another removal may follow at once, and leave little time
		}
	}
}

// renewed asks the other nodes for a certificate, where this node has one from them.
func (r *Renewer) renewed(ctx context.Context, b *trust.Bundle) {
	switch {
	case r.Credentials.porter != nil: // it makes its own
	case r.Credentials.own == "":
		r.Log.Warn("replace the bundle: it expires, or the cluster has a new authority", "until", b.Until, "bundle", r.Settings.Config.Bundle)
	default:
		if err := renew(ctx, r.Log, r.Folder, b, r.others()); err != nil {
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

// others are the gossip addresses of the nodes that are there, and then of all that were told or remembered: a node whose certificate
// has ended sees nobody, or only others that were away with it.
func (r *Renewer) others() (addrs []string) {
	for _, at := range r.Cluster.View().Nodes {
		if at.Name != r.Folder.Name {
			addrs = append(addrs, at.Gossip)
		}
	}
	for _, seed := range append(known(r.Settings, r.Folder), r.Cluster.LostPeerAddrs()...) {
		if addr := cluster.SeedAddr(seed); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// lookAtTokens does nothing on a node that cannot admit others.
func (r *Renewer) lookAtTokens() {
	if r.Credentials.porter != nil {
		r.tokens.look(r.Settings.Config.Data.Dir, r.Log, time.Now())
	}
}

// renew exchanges a certificate at any node that can.
func renew(ctx context.Context, log *slog.Logger, f *datadir.NodeDir, b *trust.Bundle, addrs []string) error {
	ctx, cancel := context.WithTimeout(ctx, renewalPatience)
	defer cancel()
	next, err := askAll(ctx, log, addrs, func(ctx context.Context, addr string) (*trust.Bundle, error) {
		return b.Renew(ctx, new(net.Dialer).DialContext, addr)
	})
	if err != nil {
		return err
	}
	log.Info("certificate renewed", telemetry.AuditKey, "renewal", "node", next.Node, "until", next.Until)
	return keepBundle(f, next)
}

// known are the seeds of a node and the nodes that it has seen last.
func known(s *settings.Settings, f *datadir.NodeDir) []string {
	last, _ := cluster.LastPeers(f.Path) // the cluster tells when they cannot be read
	return slices.Concat(s.Config.Join, last)
}

var (
	certificateStart = prometheus.NewDesc("holon_node_certificate_start_timestamp_seconds", "When the node's certificate became valid.", nil, nil)
	certificateEnd   = prometheus.NewDesc("holon_node_certificate_end_timestamp_seconds",
		"When the node's certificate expires; 0 while the node cannot get one.", nil, nil)
)

// collectCertificateMetrics reports the validity period of the certificate.
func (r *Renewer) collectCertificateMetrics(to chan<- prometheus.Metric) {
	var start, end int64
	if b, err := r.Credentials.source.Bundle(); err == nil {
		start, end = b.From.Unix(), b.Until.Unix()
	}
	to <- prometheus.MustNewConstMetric(certificateStart, prometheus.GaugeValue, float64(start))
	to <- prometheus.MustNewConstMetric(certificateEnd, prometheus.GaugeValue, float64(end))
}
