package credentials

import (
	"context"
	"crypto"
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
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/trust"
)

const (
	// joinPatience is how long a node that starts waits for one that gives it a certificate: the machines may start together.
	joinPatience = time.Minute
	// renewalPatience is how long one that has an old certificate waits.
	renewalPatience = 5 * time.Second
)

// ErrStopped says that a signal came while the node waited for its certificate.
var ErrStopped = errors.New("stopped by a signal")

// join gets the node its certificate and keeps it.
func (l *Loader) join(ctx context.Context, f *datadir.NodeDir, token trust.Token) error {
	s := l.Settings
	if len(s.Config.Join) == 0 {
		return &exit.Error{Code: exit.Config, Text: "a token is for joining a cluster, but --join is missing",
			Next: "add --join with the address of a node where the token was made"}
	}
	key, err := joiningKey(f)
	if err != nil {
		return err
	}
	id, err := datadir.ClusterID{DataDir: s.Config.Data.Dir}.Get()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinPatience)
	defer cancel()
	who := trust.Subject{Node: f.Name, Modules: s.Placed}
	signalled := make(chan bool)
	go func() {
		select {
		case <-l.Signals:
			cancel()
			signalled <- true
		case <-ctx.Done():
			signalled <- false
		}
	}()
	b, err := askAll(ctx, l.Log, s.Config.Join, func(ctx context.Context, addr string) (*trust.Bundle, error) {
		return token.Join(ctx, new(net.Dialer).DialContext, addr, id, who, key)
	})
	if cancel(); <-signalled {
		return ErrStopped // with its key it gets the certificate again, should it just have used the token
	}
	if err != nil {
		return &exit.Error{Code: exit.Config, Text: "this node got no certificate for token " + token.ID() + ": " + err.Error(),
			Next: "where the cluster was started: holon token ls, or " + tokenCommand(s.Placed)}
	}
	if err := f.Write(joinedFile, []byte(token.ID()+"\n")); err != nil {
		return err
	}
	if err := f.Write(flagsFile, []byte(strings.Join(l.Flags, "\n"))); err != nil {
		return err
	}
	if err := keepBundle(f, b); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(f.Path, JoiningFile)); err != nil {
		return fmt.Errorf("remove the key of a node that has joined: %w", err)
	}
	if err := keepBeliefs(s.Config.Data.Dir, b); err != nil {
		return err
	}
	l.Log.Info("joined", telemetry.AuditKey, "join", "cluster", b.Cluster, "as", b.Node, "modules", b.Modules, "until", b.Until)
	return nil
}

// JoiningFile has the key of a node that asks for a certificate. A token is used up by whoever asks first, and knows that one again by its
// key: a node that dies before it has written its certificate down is given it once more.
const JoiningFile = "joining.pem"

func joiningKey(f *datadir.NodeDir) (crypto.Signer, error) {
	path := filepath.Join(f.Path, JoiningFile)
	text, err := datadir.ReadIfExists(path)
	if err != nil {
		return nil, err
	}
	if len(text) > 0 {
		key, err := trust.ParseKey(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		return key, nil
	}
	key, err := trust.NewKey()
	if err != nil {
		return nil, err
	}
	if text, err = trust.EncodeKey(key); err != nil {
		return nil, err
	}
	return key, f.Write(JoiningFile, text)
}

func keepBundle(f *datadir.NodeDir, b *trust.Bundle) error {
	text, err := b.Encode()
	if err != nil {
		return err
	}
	return f.Write(BundleFile, text)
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

// renewEnded has a node that was off for long ask for a new certificate before others refuse it. Without one it starts all the same,
// for it may be the only node left.
func (l *Loader) renewEnded(ctx context.Context, c Credentials, f *datadir.NodeDir) {
	b, err := c.source.Bundle()
	if err != nil || time.Now().Before(b.Until) {
		return
	}
	if err := renew(ctx, l.Log, f, b, known(l.Settings, f)); err != nil {
		l.Log.Warn("this node's certificate has expired, and there is no new one yet", "ended", b.Until, "err", err)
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
