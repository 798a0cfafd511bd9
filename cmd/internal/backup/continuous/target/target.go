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

// stallTimeout is how long a request or a system call may make no progress before it fails.
const stallTimeout = 30 * time.Second

// ErrExists is returned by Create if the file exists with different content.
var ErrExists = errors.New("a file of this name with other content exists already")

// DirEntry is a file or a folder in a listing.
type DirEntry struct {
	// Name is the last element of the path.
	Name string
	Dir  bool
	// Size and Time are zero for a folder. Time is the modification time, or on S3 the time of the upload.
	Size int64
	Time time.Time
}

// backend stores files, either in a folder or in an S3 bucket. File names are clean, slash-separated paths relative to the backup's
// root. The name "" is the root itself.
type backend interface {
	// list returns the entries of dir whose names sort after the given name. Their order is unspecified.
	list(ctx context.Context, dir, after string) ([]DirEntry, error)
	read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error)
	// create writes a new file. A nonzero time is stored as the file's timestamp, in the place where Litestream expects it.
	create(ctx context.Context, name string, r io.Reader, at time.Time) error
	remove(ctx context.Context, names []string) error
	removeAll(ctx context.Context, dir string) error
	close()

	// address returns a file's full address in the form that [Open] accepts. litestreamURL returns the same address in the form that the
	// litestream command accepts.
	address(name string) string
	litestreamURL(name string) string
	// levelDir returns the folder in which Litestream keeps the files of a compaction level.
	levelDir(level int) string
}

// Target gives access to the files below an address. Names are slash-separated paths relative to that address. A Target is safe for
// concurrent use.
type Target struct {
	backend backend
	prefix  string
}

// Sub returns a Target for a subfolder of t. It shares t's connections.
func (t *Target) Sub(elem ...string) *Target {
	return &Target{t.backend, t.fullPath(path.Join(elem...))}
}

// fullPath returns a name's path relative to the backend. The result stays inside t even if name contains "..", because names may come
// from a backup's files.
func (t *Target) fullPath(name string) string {
	return path.Join(t.prefix, path.Clean("/" + name)[1:])
}

// String returns the address in the form that Open accepts. It contains no credentials.
func (t *Target) String() string { return t.backend.address(t.prefix) }

// LitestreamURL returns the address in the form that "litestream restore" accepts. It contains no credentials, but may need quotes in a
// shell.
func (t *Target) LitestreamURL() string { return t.backend.litestreamURL(t.prefix) }

// SharesDisk reports whether t is a folder on the same file system as dir. If dir does not exist, its nearest existing parent is used.
func (t *Target) SharesDisk(ctx context.Context, dir string) (bool, error) {
	f, isFolder := t.backend.(*folderBackend)
	if !isFolder {
		return false, nil
	}
	return f.sharesDisk(ctx, dir)
}

// Close releases the network connections, which all Targets from Sub share.
func (t *Target) Close() { t.backend.close() }

// List returns the direct entries of dir, sorted by name. An empty dir means t itself. Names that begin with a dot are left out. A
// missing dir has no entries, but a missing bucket or root folder is an error.
func (t *Target) List(ctx context.Context, dir string) ([]DirEntry, error) {
	return t.listAfter(ctx, dir, "")
}

func (t *Target) listAfter(ctx context.Context, dir, after string) ([]DirEntry, error) {
	entries, err := t.backend.list(ctx, t.fullPath(dir), after)
	if err != nil {
		return nil, t.wrapError("list", dir, err)
	}
	entries = slices.DeleteFunc(entries, func(e DirEntry) bool { return e.Name == "" || e.Name[0] == '.' })
	slices.SortFunc(entries, func(a, b DirEntry) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

// Read opens a file for reading size bytes from offset. A size of 0 reads to the end. The reader works until ctx ends. The error is
// fs.ErrNotExist only if the storage is reachable and lacks the file.
func (t *Target) Read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error) {
	r, err := t.backend.read(ctx, t.fullPath(name), offset, size)
	return r, t.wrapError("read", name, err)
}

// maxReadAllBytes limits the size of a file that ReadAll accepts.
const maxReadAllBytes = 4 << 20

// ReadAll returns a whole file of at most 4 MiB.
func (t *Target) ReadAll(ctx context.Context, name string) ([]byte, error) {
	r, err := t.Read(ctx, name, 0, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // the file is only read
	content, err := io.ReadAll(io.LimitReader(r, maxReadAllBytes+1))
	if len(content) > maxReadAllBytes {
		return nil, t.wrapError("read", name, errors.New("the file is larger than 4 MiB, so it is not a file of the continuous backup"))
	}
	return content, t.wrapError("read", name, err)
}

// Create durably stores the content of r as a new file. If the file exists with the same content, Create succeeds, so a failed call
// can be retried. If it exists with other content, the error is ErrExists. Create does not use r after it has returned.
func (t *Target) Create(ctx context.Context, name string, r io.Reader) error {
	return t.wrapError("write", name, t.backend.create(ctx, t.fullPath(name), r, time.Time{}))
}

// Delete removes files. A missing file is not an error.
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

// DeleteAll removes all files below t, in unspecified order. It refuses to delete the root, so t must come from Sub.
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
