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

	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
)

// Format is the manifest format that this binary writes, and the newest that it reads.
const Format = 1

const (
	manifestFile = "manifest.json"
	// maxManifestBytes limits the size of a manifest that is read. It is about a hundred times the size for fifty modules.
	maxManifestBytes = 4 << 20
)

// Manifest describes a backup. It is stored in the backup's folder as manifest.json.
type Manifest struct {
	Format int `json:"format"`
	// Holon is the version of the binary that took the backup. Node is the node that the data comes from.
	Holon   string    `json:"holon"`
	Node    string    `json:"node"`
	TakenAt time.Time `json:"taken_at"`
	// HeldMicros is how long writers were paused for the backup, in microseconds.
	HeldMicros int64 `json:"held_us"`
	// Stopped is true if no node ran the modules when the backup was taken. Node is empty in that case.
	Stopped bool    `json:"stopped,omitempty"`
	Stores  []Store `json:"stores"`
	// Topology is JSON that says where the modules that are missing from this backup keep their data, such as on another node. Backups
	// of release 0.3 and earlier lack it.
	Topology json.RawMessage `json:"topology,omitempty"`
}

// Store describes one module's file in a backup.
type Store struct {
	Module  string `json:"module"`
	File    string `json:"file"`
	StoreID string `json:"store_id"`
	Bytes   int64  `json:"bytes"`
	SHA256  string `json:"sha256"`
	// Schema holds the number of the last applied migration, for the module and for each component such as the event log. Rows holds
	// the number of rows in each table.
	Schema map[string]int64 `json:"schema"`
	Rows   map[string]int64 `json:"rows"`
	// Summary holds statistics about the module's data, such as its number of events, as computed by Params.Summary. An entry whose
	// name ends in _us is a time in microseconds.
	Summary map[string]int64 `json:"summary,omitempty"`
}

// Bytes returns the total size of the database files.
func (m Manifest) Bytes() (n int64) {
	for _, s := range m.Stores {
		n += s.Bytes
	}
	return n
}

// Modules returns the sorted names of the modules.
func (m Manifest) Modules() []string {
	names := make([]string, len(m.Stores))
	for i, s := range m.Stores {
		names[i] = s.Module
	}
	slices.Sort(names)
	return names
}

// Read returns the manifest of the backup in dir. It does not check the database files.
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

// Parse decodes and validates an untrusted manifest. It accepts only the file names that this package would choose itself.
func Parse(text []byte) (m Manifest, err error) {
	if len(text) > maxManifestBytes {
		return Manifest{}, errors.New("it is too large")
	}
	// Check the format first, because another format may use other types for the same fields.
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
	case !store.IsModule(s.Module):
		return fmt.Errorf("%q is not a module name", s.Module)
	case s.File != store.FileOf(s.Module):
		return fmt.Errorf("the file of module %s is called %q and not %s", s.Module, s.File, store.FileOf(s.Module))
	case err != nil || len(digest) != sha256.Size || s.SHA256 != strings.ToLower(s.SHA256):
		return fmt.Errorf("module %s has no valid SHA-256", s.Module)
	case s.Bytes <= 0:
		return fmt.Errorf("module %s has a file of %d bytes", s.Module, s.Bytes)
	}
	return nil
}
