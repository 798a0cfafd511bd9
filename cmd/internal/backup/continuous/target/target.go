// Package target reads and writes the files of a continuous backup, in a folder or on an S3 server.
//
// A file appears whole or not at all, and is never overwritten. Every method returns when its context ends, and fails by itself when the
// target has made no progress for 30 seconds, on S3 in each of three attempts.
package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
)

// stallTimeout is how long a target may make no progress.
const stallTimeout = 30 * time.Second

// ErrExists is the error of Create for a name that has other content.
var ErrExists = errors.New("a file of this name with other content exists already")

// Entry is a file or a folder in a listing.
type Entry struct {
	// Name has no slash.
	Name string
	Dir  bool
	// Size and Time are zero for a folder. On S3, Time is that of the upload.
	Size int64
	Time time.Time
}

// backend is one kind of target. Names are clean paths with slashes, relative to the address; "" is the address itself.
type backend interface {
	// list returns the entries of dir whose names sort behind after, in any order.
	list(ctx context.Context, dir, after string) ([]Entry, error)
	read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error)
	// create stores at, unless it is zero, where Litestream looks for the time of a file.
	create(ctx context.Context, name string, r io.Reader, at time.Time) error
	remove(ctx context.Context, names []string) error
	removeAll(ctx context.Context, dir string) error
	close()

	// address is what Open takes, and replicaURL what Litestream's command takes.
	address(name string) string
	replicaURL(name string) string
	// levelDir is where Litestream keeps the files of a compaction level.
	levelDir(level int) string
}

// Target is the files below an address. Names are relative to it, with slashes. It is safe for concurrent use.
type Target struct {
	backend backend
	prefix  string
}

// Sub returns the part of t below a path. It shares t's connections.
func (t *Target) Sub(elem ...string) *Target {
	return &Target{t.backend, t.fullPath(path.Join(elem...))}
}

// fullPath never leads out of t, whatever a name read from a backup says.
func (t *Target) fullPath(name string) string {
	return path.Join(t.prefix, path.Clean("/" + name)[1:])
}

// String returns the address as Open takes it. It has no secret.
func (t *Target) String() string { return t.backend.address(t.prefix) }

// ReplicaURL returns the address as `litestream restore` takes it. It has no secret, but may need quotes in a shell.
func (t *Target) ReplicaURL() string { return t.backend.replicaURL(t.prefix) }

// SharesDisk reports whether t is a folder on the same file system as dir, or as dir would be if it were created.
func (t *Target) SharesDisk(ctx context.Context, dir string) (bool, error) {
	f, isFolder := t.backend.(*folder)
	if !isFolder {
		return false, nil
	}
	return f.sharesDisk(ctx, dir)
}

// Close releases the connections of t and of all its parts.
func (t *Target) Close() { t.backend.close() }

// List returns what is directly in dir ("" for t itself), sorted by name, without names that begin with a dot. A dir that does not exist
// is empty. A bucket, or the folder given to Open, that does not exist is an error.
func (t *Target) List(ctx context.Context, dir string) ([]Entry, error) {
	return t.listAfter(ctx, dir, "")
}

func (t *Target) listAfter(ctx context.Context, dir, after string) ([]Entry, error) {
	entries, err := t.backend.list(ctx, t.fullPath(dir), after)
	if err != nil {
		return nil, t.wrapError("list", dir, err)
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return e.Name == "" || e.Name[0] == '.' })
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

// Read returns size bytes of a file from offset, or all from there if size is 0. The reader works until ctx ends. The error is
// fs.ErrNotExist only if the target is there and lacks the file.
func (t *Target) Read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error) {
	r, err := t.backend.read(ctx, t.fullPath(name), offset, size)
	return r, t.wrapError("read", name, err)
}

// maxReadAllBytes bounds ReadAll.
const maxReadAllBytes = 4 << 20

// ReadAll returns a whole file of at most 4 MiB.
func (t *Target) ReadAll(ctx context.Context, name string) ([]byte, error) {
	r, err := t.Read(ctx, name, 0, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // it is only read
	content, err := io.ReadAll(io.LimitReader(r, maxReadAllBytes+1))
	if len(content) > maxReadAllBytes {
		return nil, t.wrapError("read", name, errors.New("the file is larger than 4 MiB, so it is not a file of the continuous backup"))
	}
	return content, t.wrapError("read", name, err)
}

// Create stores what r gives as a new file, durably. If the name exists with the same content, Create succeeds: so a call that failed
// can be repeated with the same bytes. With other content the error is ErrExists. Create does not use r after it has returned.
func (t *Target) Create(ctx context.Context, name string, r io.Reader) error {
	return t.wrapError("write", name, t.backend.create(ctx, t.fullPath(name), r, time.Time{}))
}

// Delete removes files. One that does not exist is not an error.
func (t *Target) Delete(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	full := make([]string, len(names))
	for i, name := range names {
		full[i] = t.fullPath(name)
	}
	return t.wrapError("delete in", "", t.backend.remove(ctx, full))
}

// DeleteAll removes all that is below t, in no certain order. t must come from Sub.
func (t *Target) DeleteAll(ctx context.Context) error {
	if t.prefix == "" {
		return t.wrapError("delete", "", fs.ErrInvalid)
	}
	return t.wrapError("delete", "", t.backend.removeAll(ctx, t.prefix))
}

func (t *Target) wrapError(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", operation, t.backend.address(t.fullPath(name)), err)
}
