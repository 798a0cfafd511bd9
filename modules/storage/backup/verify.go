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
// Errors: *BadError, with storage.ErrCorrupt in its chain when a file is damaged as a database, and ctx's.
func Verify(ctx context.Context, dir string) (Manifest, error) {
	m, err := Read(dir)
	if err != nil {
		return Manifest{}, err
	}
	return m, verify(ctx, dir, m.Stores)
}

// verify looks at the given files of a backup only.
func verify(ctx context.Context, dir string, stores []Store) error {
	for _, s := range stores {
		if err := examine(ctx, filepath.Join(dir, s.File), s); err != nil {
			return bad(dir, err)
		}
	}
	return nil
}

// examine has the database look at a file and compares what it holds with what it should.
func examine(ctx context.Context, path string, s Store) error {
	switch sum, bytes, err := digest(ctx, path, io.Discard); {
	case err != nil:
		return err
	case bytes != s.Bytes:
		return fmt.Errorf("%s has %d bytes and not %d", s.File, bytes, s.Bytes)
	case sum != s.SHA256:
		return fmt.Errorf("%s was changed: its SHA-256 is %s and not %s", s.File, sum, s.SHA256)
	}
	has, err := storage.Examine(ctx, path, s.Module)
	switch {
	case err != nil:
		return fmt.Errorf("examine %s: %w", s.File, err)
	case has.StoreID != s.StoreID:
		return fmt.Errorf("%s is store %s, the manifest says %s", s.File, has.StoreID, s.StoreID)
	}
	return differ(has, s)
}

// maxDifferences is how many of a file's differences are told: those that follow are of the same cause.
const maxDifferences = 5

// differ compares what a file holds with what the manifest says of it.
func differ(has storage.Contents, s Store) error {
	found := compare(has.Schema, s.Schema, "the schema of %s has version %d", "the schema of %s is missing")
	found = append(found, compare(has.Rows, s.Rows, "%s has %d rows", "%s is missing")...)
	if len(found) == 0 {
		return nil
	}
	if more := len(found) - maxDifferences; more > 0 {
		found = append(found[:maxDifferences], fmt.Sprintf("and %d more", more))
	}
	return errors.New(s.Module + ": " + strings.Join(found, "; "))
}

// compare lists where two counts differ, by name. number says what the file has of a name, missing that it has nothing.
func compare(has, says map[string]int64, number, missing string) (found []string) {
	all := map[string]int64{}
	maps.Copy(all, has)
	maps.Copy(all, says)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		n, there := has[name]
		want, told := says[name]
		if there == told && n == want {
			continue
		}
		text := fmt.Sprintf(missing, name)
		if there {
			text = fmt.Sprintf(number, name, n)
		}
		if told {
			text += fmt.Sprintf(", the manifest says %d", want)
		} else {
			text += ", the manifest has no such name"
		}
		found = append(found, text)
	}
	return found
}
