package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlite"
)

// Verify checks that a node could run on the backup in dir. Each file must match its checksum, pass SQLite's full integrity check, and
// have the contents that the manifest lists. Verify writes nothing, so the backup may be on a read-only disk.
//
// It returns a *DamagedError or the error of ctx. The *DamagedError wraps store.ErrCorrupt if a file fails the integrity check.
func Verify(ctx context.Context, dir string) (Manifest, error) {
	m, err := Read(dir)
	if err != nil {
		return Manifest{}, err
	}
	return m, verifyDatabaseFiles(ctx, dir, m.Stores)
}

// verifyDatabaseFiles verifies only the given files of the backup in dir.
func verifyDatabaseFiles(ctx context.Context, dir string, stores []Store) error {
	for _, s := range stores {
		if err := verifyFile(ctx, filepath.Join(dir, s.File), s); err != nil {
			return newDamagedError(dir, err)
		}
	}
	return nil
}

// verifyFile checks the size, checksum, integrity and contents of one file against its entry in the manifest.
func verifyFile(ctx context.Context, path string, s Store) error {
	switch sum, bytes, err := hashFile(ctx, path, io.Discard); {
	case err != nil:
		return err
	case bytes != s.Bytes:
		return fmt.Errorf("%s has %d bytes and not %d", s.File, bytes, s.Bytes)
	case sum != s.SHA256:
		return fmt.Errorf("%s was changed: its SHA-256 is %s and not %s", s.File, sum, s.SHA256)
	}
	contents, err := sqlite.Examine(ctx, path, s.Module)
	switch {
	case err != nil:
		return fmt.Errorf("examine %s: %w", s.File, err)
	case contents.StoreID != s.StoreID:
		return fmt.Errorf("%s is store %s, the manifest says %s", s.File, contents.StoreID, s.StoreID)
	}
	return compareContents(contents, s)
}

// maxDifferences limits how many differences of a file an error lists. Further ones usually have the same cause.
const maxDifferences = 5

// compareContents compares a file's schema versions and row counts with its entry in the manifest.
func compareContents(contents sqlite.Contents, s Store) error {
	differences := diffCounts(contents.Schema, s.Schema, "the schema of %s has version %d", "the schema of %s is missing")
	differences = append(differences, diffCounts(contents.Rows, s.Rows, "%s has %d rows", "%s is missing")...)
	if len(differences) == 0 {
		return nil
	}
	if more := len(differences) - maxDifferences; more > 0 {
		differences = append(differences[:maxDifferences], fmt.Sprintf("and %d more", more))
	}
	return errors.New(s.Module + ": " + strings.Join(differences, "; "))
}

// diffCounts describes each name whose count differs between the file and the manifest. countFormat formats a name and its count in
// the file, and missingFormat formats a name that the file lacks.
func diffCounts(inFile, inManifest map[string]int64, countFormat, missingFormat string) (differences []string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(inFile)), maps.Keys(inManifest))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		n, isInFile := inFile[name]
		want, isInManifest := inManifest[name]
		if isInFile == isInManifest && n == want {
			continue
		}
		text := fmt.Sprintf(missingFormat, name)
		if isInFile {
			text = fmt.Sprintf(countFormat, name, n)
		}
		if isInManifest {
			text += fmt.Sprintf(", the manifest says %d", want)
		} else {
			text += ", the manifest has no such name"
		}
		differences = append(differences, text)
	}
	return differences
}
