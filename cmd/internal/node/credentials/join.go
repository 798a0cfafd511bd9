package credentials

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/trust"
)

const (
	// joinTimeout is how long a starting node tries to get its first certificate. It is long because all machines may be starting
	// together.
	joinTimeout = time.Minute
	// renewalTimeout limits one attempt to renew a certificate.
	renewalTimeout = 5 * time.Second
)

// ErrStopped means that a signal stopped the node while it was waiting for its certificate.
var ErrStopped = errors.New("stopped by a signal")

// joinWithToken exchanges a join token for a certificate, and saves that in the node's folder.
func (l *Loader) joinWithToken(ctx context.Context, nodeDir *datadir.NodeDir, token trust.Token) error {
	s := l.Settings
	if len(s.Config.Join) == 0 {
		return &exit.Error{Code: exit.Config, Text: "a token is for joining a cluster, but --join is missing",
			Next: "add --join with the address of a node where the token was made"}
	}
	key, err := loadOrCreateJoinKey(nodeDir)
	if err != nil {
		return err
	}
	id, err := datadir.ClusterIDFile{DataDir: s.Config.Data.Dir}.Get()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	subject := trust.Subject{Node: nodeDir.Name, Modules: s.Placed}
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
	b, err := requestCertificate(ctx, l.Log, s.Config.Join, func(ctx context.Context, addr string) (*trust.Bundle, error) {
		return token.Join(ctx, new(net.Dialer).DialContext, addr, id, subject, key)
	})
	if cancel(); <-signalled {
		return ErrStopped // even if the token was just used up, the saved key lets the next start get the certificate
	}
	if err != nil {
		return &exit.Error{Code: exit.Config, Text: "this node got no certificate for token " + token.ID() + ": " + err.Error(),
			Next: "where the cluster was started: holon token ls, or " + formatCreateTokenCommand(s.Placed)}
	}
	if err := nodeDir.WriteFile(tokenIDFile, []byte(token.ID()+"\n")); err != nil {
		return err
	}
	if err := nodeDir.WriteFile(flagModulesFile, []byte(strings.Join(l.FlagModules, "\n"))); err != nil {
		return err
	}
	if err := saveBundle(nodeDir, b); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(nodeDir.Path, JoinKeyFile)); err != nil {
		return fmt.Errorf("the node has joined, but cannot remove its temporary key file: %w", err)
	}
	if err := saveCACertificates(s.Config.Data.Dir, b); err != nil {
		return err
	}
	l.Log.Info("joined", telemetry.AuditKey, "join", "cluster", b.Cluster, "as", b.Node, "modules", b.Modules, "until", b.Until)
	return nil
}

// JoinKeyFile is the name of the file that holds a node's private key while the node requests its first certificate.
//
// The file lets a node repeat the request after a crash. A join token that is used up still works with the key that used it.
const JoinKeyFile = "joining.pem"

func loadOrCreateJoinKey(nodeDir *datadir.NodeDir) (crypto.Signer, error) {
	path := filepath.Join(nodeDir.Path, JoinKeyFile)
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
	return key, nodeDir.WriteFile(JoinKeyFile, text)
}

func saveBundle(nodeDir *datadir.NodeDir, b *trust.Bundle) error {
	text, err := b.Encode()
	if err != nil {
		return err
	}
	return nodeDir.WriteFile(BundleFile, text)
}
