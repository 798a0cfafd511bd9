// Package release connects the example product to TestChangesOfTheExampleProduct, which lays the files of testdata/grants over
// docs/examples/grants. They compile only there.
//
// The environment selects the parts of a release that need no build of their own: GRANTS_VERSION, the variant GRANTS_VARIANT, and the
// migrations in the folder GRANTS_DIR.
package release

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holon/modules/storage"
	"holon/transport/status"
)

var (
	dir            = os.Getenv("GRANTS_DIR")
	version        = os.Getenv("GRANTS_VERSION")
	variant        = os.Getenv("GRANTS_VARIANT")
	isVariantKnown = variant == ""
)

// Is reports whether the release is the given variant. Call it only while the modules are declared.
func Is(name string) bool {
	if name == variant {
		isVariantKnown = true
	}
	return name == variant
}

// Choose returns changed in the given variant, and first in any other.
func Choose[T any](name string, changed, first T) T {
	if Is(name) {
		return changed
	}
	return first
}

// Version returns the program's version. Call it after the modules are declared. It panics if none has asked for the variant, because a
// misspelled variant would change nothing and pass as safe.
func Version() string {
	if !isVariantKnown {
		panic("unknown variant: " + variant)
	}
	return version
}

// Migrations returns the migrations that the test has written for a module.
func Migrations(module string) fs.FS { return os.DirFS(filepath.Join(dir, version, module)) }

// Outage returns an error while the file "outage" exists. Work that returns this error waits.
func Outage() error {
	if _, err := os.Stat(filepath.Join(dir, "outage")); err == nil {
		return status.New(status.Unavailable, "", "the test has not ended the outage")
	}
	return nil
}

// Record appends a line to the file "effects".
func Record(format string, args ...any) {
	file, err := os.OpenFile(filepath.Join(dir, "effects"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		panic(err)
	}
	_, err = fmt.Fprintf(file, format+"\n", args...)
	if err := errors.Join(err, file.Close()); err != nil {
		panic(err)
	}
}

// RecordOnCommit calls Record when the context's transaction has committed.
func RecordOnCommit(ctx context.Context, format string, args ...any) error {
	return storage.AfterCommit(ctx, func() { Record(format, args...) })
}
