package credentials

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/formats"
	"holon/transport/runtime/peers/trust"
)

// AuthorityPath returns the path of the file that holds the cluster's certificate authority.
func AuthorityPath(dataDir string) string {
	return filepath.Join(dataDir, datadir.AuthorityDir, datadir.AuthorityFile)
}

// ReadAuthority returns the certificate authority that the nodes of a data dir share, or nil if there is none yet. It returns
// trust.ErrNoKey if the file has no private key.
func ReadAuthority(dataDir string) (*trust.Authority, error) {
	path := AuthorityPath(dataDir)
	text, err := datadir.ReadIfExists(path)
	if err != nil || len(text) == 0 {
		return nil, err
	}
	a, err := trust.ParseAuthority(text)
	if err != nil && !errors.Is(err, trust.ErrNoKey) {
		return nil, &exit.Error{Code: exit.Corrupt, Text: fmt.Sprintf("%s cannot be used: %v", path, err),
			Next: "restore the file from a copy; or stop the nodes of this data dir, remove the file, and start them again: they create a new one"}
	}
	return a, err
}

// newAuthorityReloader returns a getter for the data dir's certificate authority. The getter rereads the authority's file when it
// changes, because an operator may replace the file at any time. If the new file is unusable, the getter returns the previous
// authority.
func newAuthorityReloader(dataDir string, initial *trust.Authority, log *slog.Logger) func() (*trust.Authority, error) {
	var mu sync.Mutex
	current, loadedVersion := initial, "" // the first call rereads the file, which may have been replaced already
	warn := rate.Sometimes{First: 1, Interval: time.Minute}
	return func() (*trust.Authority, error) {
		mu.Lock()
		defer mu.Unlock()
		if version := fileVersion(AuthorityPath(dataDir)); version != loadedVersion {
			a, err := ReadAuthority(dataDir)
			if a == nil || err != nil {
				warn.Do(func() {
					log.Warn("cannot use the authority's file, continuing with the old one: a rotation or removal has no effect",
						"file", AuthorityPath(dataDir), "err", cmp.Or(err, os.ErrNotExist))
				})
				return current, nil
			}
			current, loadedVersion = a, version
		}
		return current, nil
	}
}

// fileVersion returns a value that changes when the file is replaced. It returns "" if the file cannot be checked.
func fileVersion(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.ModTime().UnixNano(), info.Size())
}

// CreateAuthority creates the certificate authority (CA) for the nodes of a data dir. The CA is named after the data dir's cluster ID.
//
// If there is no ID yet, the CA gets a random name, which becomes the cluster ID. With isJoining set, no ID is saved, because a
// joining node gets the ID from its peers.
func CreateAuthority(dataDir string, isJoining bool) (*trust.Authority, error) {
	if err := os.MkdirAll(filepath.Join(dataDir, datadir.AuthorityDir), 0o700); err != nil {
		return nil, err
	}
	id := datadir.ClusterIDFile{DataDir: dataDir}
	name, err := id.Get()
	if err != nil {
		return nil, err
	}
	if trust.CheckCluster(name) != nil { // the data dir has no ID, or an invalid one that was written by hand
		name = strings.ToLower(rand.Text())[:16] // 16 letters and digits, like the IDs that package cluster creates
	}
	a, err := trust.NewAuthority(name)
	if err != nil {
		return nil, err
	}
	text, err := a.Encode()
	if err != nil {
		return nil, err
	}
	if _, err := datadir.WriteIfAbsent(AuthorityPath(dataDir), text); err != nil { // if several nodes start at once, the first one wins
		return nil, fmt.Errorf("cannot save the cluster's certificate authority: %w", err)
	}
	if a, err = ReadAuthority(dataDir); err == nil && a != nil && !isJoining {
		_, err = id.Adopt(a.Cluster()) // uses the authority on disk, which another node may have written
	}
	return a, err
}

// saveCACertificates saves the cluster's CA certificates in the data dir, after the node has joined with a token. The file has no
// private key, so further nodes in this data dir need a token too.
func saveCACertificates(dataDir string, b *trust.Bundle) error {
	if err := os.MkdirAll(filepath.Join(dataDir, datadir.AuthorityDir), 0o700); err != nil {
		return err
	}
	path := AuthorityPath(dataDir)
	if a, err := ReadAuthority(dataDir); err == nil && a != nil { // keep a file that has a private key
		if err := os.Rename(path, path+".before-"+time.Now().UTC().Format("20060102T150405Z")); err != nil {
			return err
		}
	}
	text, err := b.Authorities()
	if err != nil {
		return err
	}
	return formats.Replace(path, text)
}
