package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/transport/formats"
)

// Format is the newest format that this binary reads, and the one it writes.
const Format = 1

const (
	manifestFile = "manifest.json"
	// maxManifestBytes bounds what is read of a manifest, in bytes: a hundred times what fifty modules come to.
	maxManifestBytes = 4 << 20
)

// Manifest is what a backup says of itself.
type Manifest struct {
	Format int `json:"format"`
	// Holon is the version of the binary that took the backup, and Node the node whose data it is.
	Holon   string    `json:"holon"`
	Node    string    `json:"node"`
	TakenAt time.Time `json:"taken_at"`
	// HeldMicros is how long writers stood still for it, in microseconds.
	HeldMicros int64 `json:"held_us"`
	// Stopped says that no node ran the modules when the backup was taken. Node is empty then.
	Stopped bool    `json:"stopped,omitempty"`
	Stores  []Store `json:"stores"`
	// Topology is Params.Topology. Backups of release 0.3 and earlier have none.
	Topology json.RawMessage `json:"topology,omitempty"`
}

// Store is one module's file in a backup.
type Store struct {
	Module  string `json:"module"`
	File    string `json:"file"`
	StoreID string `json:"store_id"`
	Bytes   int64  `json:"bytes"`
	SHA256  string `json:"sha256"`
	// Schema holds the schema versions of the module and its parts, and Rows counts the rows of every table.
	Schema map[string]int64 `json:"schema"`
	Rows   map[string]int64 `json:"rows"`
	// Summary is what the module's parts count of themselves, and times in microseconds, whose names end in _us.
	Summary map[string]int64 `json:"summary,omitempty"`
}

// Bytes returns the size of all files.
func (m Manifest) Bytes() (n int64) {
	for _, s := range m.Stores {
		n += s.Bytes
	}
	return n
}

// Modules returns the names of the modules, in order.
func (m Manifest) Modules() []string {
	names := make([]string, len(m.Stores))
	for i, s := range m.Stores {
		names[i] = s.Module
	}
	slices.Sort(names)
	return names
}

// Read returns the manifest of the backup in dir without looking at its files.
func Read(dir string) (m Manifest, err error) {
	f, err := os.Open(filepath.Join(dir, manifestFile))
	if err != nil {
		return Manifest{}, newDamagedError(dir, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxManifestBytes+1))
	if err = errors.Join(err, f.Close()); err == nil {
		m, err = Parse(text)
	}
	if err != nil {
		return Manifest{}, newDamagedError(dir, fmt.Errorf("read %s: %w", manifestFile, err))
	}
	return m, nil
}

// Parse reads a manifest. It trusts nothing of it: names of files are those that this package gives.
func Parse(text []byte) (m Manifest, err error) {
	if len(text) > maxManifestBytes {
		return Manifest{}, errors.New("it is too large")
	}
	// The format first: another one may have other types in the same places.
	var head struct {
		Format int    `json:"format"`
		Holon  string `json:"holon"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return Manifest{}, err
	}
	switch {
	case head.Format < 1:
		return Manifest{}, errors.New("it has no format number")
	case head.Format > Format:
		return Manifest{}, &formats.NewerError{What: "it", Format: head.Format, Known: Format, Release: head.Holon}
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return Manifest{}, err
	}
	if len(m.Stores) == 0 {
		return Manifest{}, errors.New("it lists no stores")
	}
	seen := map[string]bool{}
	for _, s := range m.Stores {
		if err := s.validate(); err != nil {
			return Manifest{}, err
		}
		if seen[s.Module] {
			return Manifest{}, fmt.Errorf("module %s is listed twice", s.Module)
		}
		seen[s.Module] = true
	}
	return m, nil
}

func (s Store) validate() error {
	digest, err := hex.DecodeString(s.SHA256)
	switch {
	case !storage.IsModule(s.Module):
		return fmt.Errorf("%q is not a module name", s.Module)
	case s.File != storage.FileOf(s.Module):
		return fmt.Errorf("the file of module %s is called %q and not %s", s.Module, s.File, storage.FileOf(s.Module))
	case err != nil || len(digest) != sha256.Size || s.SHA256 != strings.ToLower(s.SHA256):
		return fmt.Errorf("module %s has no valid SHA-256", s.Module)
	case s.Bytes <= 0:
		return fmt.Errorf("module %s has a file of %d bytes", s.Module, s.Bytes)
	}
	return nil
}
