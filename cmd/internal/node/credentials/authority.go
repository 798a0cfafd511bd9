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
	"holon/transport/formats"
	"holon/transport/trust"
)

// AuthorityPath is the file with the key that signs the certificates of a cluster.
func AuthorityPath(dataDir string) string {
	return filepath.Join(dataDir, datadir.AuthorityDir, datadir.AuthorityFile)
}

// ReadAuthority returns the one that the nodes of a data dir share, nil where there is none yet.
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

// reloadingAuthority returns the authority of a data dir as it is now: an operator may put another in its place at any time.
func reloadingAuthority(dataDir string, initial *trust.Authority, log *slog.Logger) func() (*trust.Authority, error) {
	var mu sync.Mutex
	current, loadedVersion := initial, "" // it may have been replaced since it was read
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

// fileVersion changes when a file is replaced.
func fileVersion(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.ModTime().UnixNano(), info.Size())
}

// CreateAuthority makes it when the first node of a data dir starts. It is named after the cluster, which begins with it unless the
// node is to join one that has not told its id yet.
func CreateAuthority(dataDir string, isJoining bool) (*trust.Authority, error) {
	if err := os.MkdirAll(filepath.Join(dataDir, datadir.AuthorityDir), 0o700); err != nil {
		return nil, err
	}
	id := datadir.ClusterIDFile{DataDir: dataDir}
	name, err := id.Get()
	if err != nil {
		return nil, err
	}
	if trust.CheckCluster(name) != nil { // there is none, or it was written by hand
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
	if _, err := datadir.WriteIfAbsent(AuthorityPath(dataDir), text); err != nil { // of several nodes that start at once one is first
		return nil, fmt.Errorf("cannot save the cluster's certificate authority: %w", err)
	}
	if a, err = ReadAuthority(dataDir); err == nil && a != nil && !isJoining {
		_, err = id.Adopt(a.Cluster()) // only now, because the authority may be that of another node
	}
	return a, err
}

// saveTrustedAuthorities notes in the data dir of a node that has joined whose certificates it has. Its next nodes need a token too.
func saveTrustedAuthorities(dataDir string, b *trust.Bundle) error {
	if err := os.MkdirAll(filepath.Join(dataDir, datadir.AuthorityDir), 0o700); err != nil {
		return err
	}
	path := AuthorityPath(dataDir)
	if a, err := ReadAuthority(dataDir); err == nil && a != nil { // nothing that has a key is thrown away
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
