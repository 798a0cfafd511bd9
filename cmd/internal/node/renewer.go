package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cluster"
	"holon/cmd/internal/folder"
	"holon/cmd/internal/settings"
	"holon/transport/trust"
)

const (
	// renewalPause is the time between two attempts while the certificate still counts.
	renewalPause = time.Hour
	// renewalAgain is the time after one that brought no new authority, where the cluster has another.
	renewalAgain = 30 * time.Second
	// trustPause is how often a node looks whom it believes.
	trustPause = 5 * time.Second
)

// renewer keeps the credentials of a running node valid, and warns of join tokens that are about to end.
type renewer struct {
	credentials credentials
	settings    *settings.Settings
	folder      *folder.Folder
	cluster     *cluster.Cluster
	// outdated reports whether the cluster has a newer authority than this node.
	outdated func() bool
	// review closes the connections of nodes that are no longer trusted.
	review func(context.Context)
	log    *slog.Logger

	tokens tokenWatch
}

// register adds the metrics of the certificate and the tokens.
func (r *renewer) register(to prometheus.Registerer) error {
	return errors.Join(to.Register(r.tokens.metric()), to.Register(certificateMetrics{r.credentials.source}))
}

// tokenWarnings describes the join tokens that are about to end.
func (r *renewer) tokenWarnings() []string { return r.tokens.warnings() }

// run has this node's certificate renewed in time, or when the cluster has another authority, and sends nodes away that are
// not believed any more, until the cluster is left.
func (r *renewer) run() {
	var watching sync.WaitGroup
	defer watching.Wait()
	left, stop := r.cluster.Watch()
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	watching.Go(func() {
		defer cancel()
		for range left { // it is closed then
		}
	})
	tick := time.NewTicker(trustPause)
	defer tick.Stop()
	for tried := (time.Time{}); ; {
		r.lookAtTokens()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		r.review(ctx)
		b, err := r.credentials.source.Bundle()
		if err != nil || time.Since(tried) < renewalAgain {
			continue
		}
		due := r.outdated() || time.Now().After(b.Until) || b.Aged(time.Now()) && time.Since(tried) > renewalPause
		if due && (r.credentials.own == "" || len(r.others()) > 0) { // one that has just started knows of none
			tried = time.Now()
			if r.renewed(ctx, b); r.hasNewAuthority(b) {
				tried = time.Time{} // another removal may follow at once, and leave little time
			}
		}
	}
}

// renewed asks the other nodes for a certificate, where this node has one from them.
func (r *renewer) renewed(ctx context.Context, b *trust.Bundle) {
	switch {
	case r.credentials.porter != nil: // it makes its own
	case r.credentials.own == "":
		r.log.Warn("replace the bundle: it expires, or the cluster has a new authority", "until", b.Until, "bundle", r.settings.Config.Bundle)
	default:
		if err := renew(ctx, r.log, r.folder, b, r.others()); err != nil {
			r.log.Warn("certificate not renewed", "until", b.Until, "err", err)
		}
	}
}

// hasNewAuthority reports whether the node trusts other authorities now than it did with a bundle.
func (r *renewer) hasNewAuthority(before *trust.Bundle) bool {
	b, err := r.credentials.source.Bundle()
	if err != nil {
		return false
	}
	then, _ := before.Authorities() // both were read from such text
	now, _ := b.Authorities()
	return !slices.Equal(then, now)
}

// others are the gossip addresses of the nodes that are there, and then of all that were told or remembered: a node whose certificate
// has ended sees nobody, or only others that were away with it.
func (r *renewer) others() (addrs []string) {
	for _, at := range r.cluster.View().Nodes {
		if at.Name != r.folder.Name {
			addrs = append(addrs, at.Gossip)
		}
	}
	for _, seed := range append(known(r.settings, r.folder), r.cluster.Missing()...) {
		if addr := cluster.SeedAddr(seed); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// lookAtTokens does nothing on a node that cannot admit others.
func (r *renewer) lookAtTokens() {
	if r.credentials.porter != nil {
		r.tokens.look(r.settings.Config.Data.Dir, r.log, time.Now())
	}
}
