package trust

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Source provides a node's current certificate and keys. Implementations must be safe for concurrent use.
type Source interface{ Bundle() (*Bundle, error) }

// authoritySource provides the credentials of a node that has the CA's key, and so issues its own certificate. It renews the
// certificate when half of the validity period has passed, or when the CA has changed.
type authoritySource struct {
	authority func() (*Authority, error)
	subject   Subject
	clock     func() time.Time

	mu     sync.Mutex
	issuer *Authority
	cached *Bundle
}

// Issued returns a Source for a node that has the CA's key, and so issues its own certificate. The node's private key is never written
// to disk.
func Issued(a *Authority, s Subject) Source {
	return IssuedBy(func() (*Authority, error) { return a, nil }, s)
}

// IssuedBy returns a Source for a node that issues its own certificate. It calls current for the CA on each use, so that it follows CA
// rotations.
func IssuedBy(current func() (*Authority, error), s Subject) Source {
	return &authoritySource{authority: current, subject: s, clock: time.Now}
}

func (i *authoritySource) Bundle() (*Bundle, error) {
	a, err := i.authority()
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	now := i.clock()
	if i.cached != nil && i.issuer == a && !i.cached.NeedsRenewal(now) && !now.Before(i.cached.From) { // The clock may have been set back.
		return i.cached, nil
	}
	b, err := a.Issue(i.subject, now, Lifetime)
	if err != nil {
		return nil, err
	}
	if short, needed := i.subject.withOnlyGatewayModule(); needed {
		second, err := a.issue(short, b.blocks.key, now, Lifetime)
		if err != nil {
			return nil, err
		}
		b.compactChain = second.chain
	}
	i.issuer, i.cached = a, b
	return b, nil
}

// bundleDirFiles are the files that hold a node's certificate, key and CA certificates in a folder. cert-manager and Kubernetes
// secrets use these names.
var bundleDirFiles = []string{"tls.crt", "tls.key", "ca.crt"}

// gossipKeyFile is an optional file next to the node's certificate files. It holds the secret that encrypts gossip, which must be the
// same on all nodes.
const gossipKeyFile = "gossip.key"

// fileSource reads a node's certificate and keys from files that another program renews. It reloads them when they change.
type fileSource struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex
	cached *Bundle
	stamp  string
	// allowsIncomplete is true if the node has started with a file that looks unfinished, such as an empty ca.crt next to a tls.crt
	// that includes the root. Renewed files will look the same.
	allowsIncomplete bool
}

// File returns a Source that reads a bundle from a file, or from a folder with tls.crt, tls.key and ca.crt. The source reloads the
// bundle when the files change. If the new bundle is invalid, it logs a warning and keeps the old one.
func File(path string, log *slog.Logger) (Source, error) {
	f := &fileSource{path: path, log: log}
	paths, stamp, err := f.stat()
	var text []byte
	var incomplete error
	if err == nil {
		text, incomplete, err = readBundleFiles(paths)
	}
	if err == nil {
		f.cached, err = ParseBundle(text)
	}
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", path, err)
	}
	f.stamp, f.allowsIncomplete = stamp, incomplete != nil
	return f, nil
}

func (f *fileSource) Bundle() (*Bundle, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	paths, stamp, err := f.stat()
	if err != nil || stamp == f.stamp {
		return f.cached, nil // After an error the files may be in the middle of an update. The next call checks again.
	}
	text, incomplete, err := readBundleFiles(paths)
	if err != nil {
		return f.cached, nil
	}
	f.stamp = stamp
	b, err := ParseBundle(text)
	switch {
	case err != nil:
	case incomplete != nil && !f.allowsIncomplete:
		err = incomplete
	case b.Node != f.cached.Node || b.Cluster != f.cached.Cluster:
		err = fmt.Errorf("it is for node %s of cluster %s", b.Node, b.Cluster)
	case len(paths) == 1 && f.cached.HasGossipKey() && !b.HasGossipKey(): // The file may be written only up to the gossip key.
		err = errors.New("it has no gossip key; restart the node if that is intended")
	}
	if err != nil {
		f.log.Warn("cannot use the new bundle, continuing with the old one", "bundle", f.path, "err", err, "until", f.cached.Until)
		return f.cached, nil
	}
	f.cached = b
	f.log.Info("using the new bundle", "bundle", f.path, "until", b.Until)
	return b, nil
}

// stat returns the paths of the certificate and key files, and a string that detects changes. The string changes when a file is
// rewritten or a symbolic link gets another target.
func (f *fileSource) stat() (paths []string, changeFingerprint string, err error) {
	paths = []string{f.path}
	if info, err := os.Stat(f.path); err == nil && info.IsDir() {
		paths = nil
		for _, name := range bundleDirFiles {
			paths = append(paths, filepath.Join(f.path, name))
		}
		if _, err := os.Stat(filepath.Join(f.path, gossipKeyFile)); err == nil {
			paths = append(paths, filepath.Join(f.path, gossipKeyFile))
		}
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, "", err
		}
		changeFingerprint += fmt.Sprintf("%d %d\n", info.ModTime().UnixNano(), info.Size())
	}
	return paths, changeFingerprint, nil
}

// readBundleFiles concatenates the files to one PEM text. It wraps the content of gossipKeyFile in a PEM block. incomplete
// describes a file that another program seems to be still writing.
func readBundleFiles(paths []string) (text []byte, incomplete, err error) {
	for _, path := range paths {
		one, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, err
		}
		if filepath.Base(path) == gossipKeyFile {
			one = pem.EncodeToMemory(&pem.Block{Type: blockSecret, Bytes: bytes.TrimSpace(one)})
		}
		if err := checkPEMIsComplete(one); err != nil {
			incomplete = fmt.Errorf("%s: %w", filepath.Base(path), err)
		}
		text = append(append(text, one...), '\n')
	}
	return text, incomplete, nil
}

// WithGossipKeys returns a Source that adds gossip encryption keys to the credentials from s. Any two nodes that share a key can read
// each other's packets. read must return the current list of keys, as in [FromSecrets].
func WithGossipKeys(s Source, read func() (string, error), log *slog.Logger) (Source, error) {
	k := &gossipKeySource{source: s, list: secretList{setting: "gossip.key_file", read: read, log: log}}
	if err := k.list.load(); err != nil {
		return nil, err
	}
	return k, nil
}

// gossipKeySource wraps a Source, and adds separately configured gossip encryption keys to its credentials.
type gossipKeySource struct {
	source Source

	mu   sync.Mutex
	list secretList
	// base is the Bundle that the wrapped Source returned last, and cached is a copy of it with the gossip keys added.
	base, cached *Bundle
}

func (k *gossipKeySource) Bundle() (*Bundle, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	from, err := k.source.Bundle()
	if err != nil {
		return nil, err
	}
	if changed := k.list.reload(); !changed && from == k.base {
		return k.cached, nil
	}
	all := from.blocks
	all.secrets = nil
	for _, text := range k.list.secrets {
		all.secrets = append(all.secrets, gossipSecret{value: []byte(text)})
	}
	// The wrapped Source's own gossip secrets come last, because nodes of earlier releases use only the last secret.
	all.secrets = slices.Concat(all.secrets, from.blocks.secrets)
	b, err := newBundle(all)
	if err != nil {
		return nil, err
	}
	k.base, k.cached = from, b
	return b, nil
}
