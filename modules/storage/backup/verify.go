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

	"holon/modules/storage"
)

// Verify reads all of the backup in dir and finds out whether a node could live on it: that every file is there, byte
// for byte what was written, whole to the database's full check, and holds what the manifest says. It writes nothing,
// so the backup may be on a disk that cannot be written to.
//
// Errors: *DamagedError, with storage.ErrCorrupt in its chain when a file is damaged as a database, and ctx's.
func Verify(ctx context.Context, dir string) (Manifest, error) {
	m, err := Read(dir)
	if err != nil {
		return Manifest{}, err
	}
	return m, verifyStores(ctx, dir, m.Stores)
}

// verifyStores looks at the given files of a backup only.
func verifyStores(ctx context.Context, dir string, stores []Store) error {
	for _, s := range stores {
		if err := verifyFile(ctx, filepath.Join(dir, s.File), s); err != nil {
			return newDamagedError(dir, err)
		}
	}
	return nil
}

// verifyFile has the database look at a file and compares what it holds with what it should.
func verifyFile(ctx context.Context, path string, s Store) error {
	switch sum, bytes, err := hashFile(ctx, path, io.Discard); {
	case err != nil:
		return err
	case bytes != s.Bytes:
		return fmt.Errorf("%s has %d bytes and not %d", s.File, bytes, s.Bytes)
	case sum != s.SHA256:
		return fmt.Errorf("%s was changed: its SHA-256 is %s and not %s", s.File, sum, s.SHA256)
	}
	contents, err := storage.Examine(ctx, path, s.Module)
	switch {
	case err != nil:
		return fmt.Errorf("examine %s: %w", s.File, err)
	case contents.StoreID != s.StoreID:
		return fmt.Errorf("%s is store %s, the manifest says %s", s.File, contents.StoreID, s.StoreID)
	}
	return compareContents(contents, s)
}

// maxDifferences is how many of a file's differences are told: those that follow are of the same cause.
const maxDifferences = 5

// compareContents compares what a file holds with what the manifest says of it.
func compareContents(contents storage.Contents, s Store) error {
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

// diffCounts lists where two counts differ, by name. number says what the file has of a name, missing that it has nothing.
func diffCounts(inFile, inManifest map[string]int64, countFormat, missingFormat string) (differences []string) {
	all := map[string]int64{}
	maps.Copy(all, inFile)
	maps.Copy(all, inManifest)
	for _, name := range slices.Sorted(maps.Keys(all)) {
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
