package trust

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Source gives a node its bundle as it is now. It is safe for concurrent use.
type Source interface{ Bundle() (*Bundle, error) }

// authoritySource has an authority at hand, and takes a new certificate when half of the old one's time is over or there is another authority.
type authoritySource struct {
	authority func() (*Authority, error)
	subject   Subject
	clock     func() time.Time

	mu     sync.Mutex
	issuer *Authority
	cached *Bundle
}

// Issued returns the source of a node that can read its cluster's authority. Its key is never written down.
func Issued(a *Authority, s Subject) Source {
	return IssuedBy(func() (*Authority, error) { return a, nil }, s)
}

// IssuedBy is Issued for an authority that may be followed by another.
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
	if i.cached != nil && i.issuer == a && !i.cached.NeedsRenewal(now) && !now.Before(i.cached.From) { // a clock may be set back
		return i.cached, nil
	}
	b, err := a.Issue(i.subject, now, Lifetime)
	if err != nil {
		return nil, err
	}
	if short, needed := i.subject.compact(); needed {
		second, err := a.issue(short, b.blocks.key, now, Lifetime)
		if err != nil {
			return nil, err
		}
		b.compactChain = second.chain
	}
	i.issuer, i.cached = a, b
	return b, nil
}

// bundleDirFiles are what a folder has in which others put certificates: cert-manager, and secrets of Kubernetes.
var bundleDirFiles = []string{"tls.crt", "tls.key", "ca.crt"}

// gossipKeyFile may stand beside them, with any text that all nodes of the cluster have alike.
const gossipKeyFile = "gossip.key"

// fileSource is a bundle that somebody else renews.
type fileSource struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex
	cached *Bundle
	stamp  string
}

// File returns the source that reads a bundle from a file, or from a folder with tls.crt, tls.key and ca.crt. New ones are taken
// up by themselves; one that cannot be used leaves the old one in place, and log is told.
func File(path string, log *slog.Logger) (Source, error) {
	f := &fileSource{path: path, log: log}
	paths, stamp, err := f.stat()
	var text []byte
	if err == nil {
		text, err = readBundleFiles(paths)
	}
	if err == nil {
		f.cached, err = ParseBundle(text)
	}
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", path, err)
	}
	f.stamp = stamp
	return f, nil
}

func (f *fileSource) Bundle() (*Bundle, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	paths, stamp, err := f.stat()
	if err != nil || stamp == f.stamp {
		return f.cached, nil // whoever writes it may be at work: it is looked at again
	}
	text, err := readBundleFiles(paths)
	if err != nil {
		return f.cached, nil
	}
	f.stamp = stamp
	b, err := ParseBundle(text)
	if err == nil && (b.Node != f.cached.Node || b.Cluster != f.cached.Cluster) {
		err = fmt.Errorf("it is for node %s of cluster %s", b.Node, b.Cluster)
	}
	if err != nil {
		f.log.Warn("cannot use the new bundle, continuing with the old one", "bundle", f.path, "err", err, "until", f.cached.Until)
		return f.cached, nil
	}
	f.cached = b
	f.log.Info("using the new bundle", "bundle", f.path, "until", b.Until)
	return b, nil
}

// stat returns the files of the bundle, and what changes when one is written anew.
func (f *fileSource) stat() (paths []string, stamp string, err error) {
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
		stamp += fmt.Sprintf("%d %d\n", info.ModTime().UnixNano(), info.Size())
	}
	return paths, stamp, nil
}

func readBundleFiles(paths []string) (text []byte, err error) {
	for _, path := range paths {
		one, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if filepath.Base(path) == gossipKeyFile {
			one = pem.EncodeToMemory(&pem.Block{Type: blockSecret, Bytes: bytes.TrimSpace(one)})
		}
		text = append(append(text, one...), '\n')
	}
	return text, nil
}

// WithGossipKeys returns a source whose bundles have further gossip keys. Any two nodes that have one in common read each other's packets.
// read is as for FromSecrets.
func WithGossipKeys(s Source, read func() (string, error), log *slog.Logger) (Source, error) {
	k := &gossipKeySource{source: s, list: secretList{setting: "gossip.key_file", read: read, log: log}}
	if err := k.list.load(); err != nil {
		return nil, err
	}
	return k, nil
}

type gossipKeySource struct {
	source Source

	mu   sync.Mutex
	list secretList
	// cached was made of from.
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
	all.secrets = slices.Concat(all.secrets, from.blocks.secrets) // nodes of earlier releases use the last one only
	b, err := newBundle(all)
	if err != nil {
		return nil, err
	}
	k.base, k.cached = from, b
	return b, nil
}
