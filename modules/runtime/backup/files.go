package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
)

// createFile creates a file with mode 0600, calls write, sets the owner and syncs the file. The caller must sync the folder.
func createFile(path string, owner disk.FileOwner, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = owner.Give(f)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// writeJSON creates a file, as createFile does, that holds v as indented JSON.
func writeJSON(path string, v any, owner disk.FileOwner) error {
	return createFile(path, owner, func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		return encoder.Encode(v)
	})
}

// hashFile copies a file to w, and returns the file's SHA-256 and size.
func hashFile(ctx context.Context, path string, w io.Writer) (sum string, bytes int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = f.Close() }() // the file was only read
	h := sha256.New()
	bytes, err = io.CopyBuffer(io.MultiWriter(h, w), contextReader{ctx, f}, make([]byte, 1<<20))
	if err != nil {
		return "", 0, fmt.Errorf("read %s: %w", path, err)
	}
	return hex.EncodeToString(h.Sum(nil)), bytes, nil
}

// contextReader is a reader that fails once its context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(b)
}

// copyFile copies a database file of a backup to a new file, and syncs the copy. It compares the copied bytes with the backup's
// manifest, because the source may have changed since it was verified.
func copyFile(ctx context.Context, from, to string, s Store, owner disk.FileOwner) error {
	return createFile(to, owner, func(w io.Writer) error {
		sum, bytes, err := hashFile(ctx, from, w)
		if err == nil && (sum != s.SHA256 || bytes != s.Bytes) {
			err = fmt.Errorf("%s changed while it was copied", from)
		}
		return err
	})
}

// CheckFreeSpace returns a *NoSpaceError if the disk of dir has too little free space. The disk needs bytes plus reserve, plus a
// margin for journals, manifests and the file system's own overhead.
func CheckFreeSpace(dir string, bytes, reserve int64) error {
	free, err := disk.Free(dir)
	if err != nil {
		return err
	}
	if need := bytes + bytes/64 + 1<<20 + reserve; free < need {
		return &NoSpaceError{Dir: dir, Need: need, Free: free}
	}
	return nil
}

// explainFullDisk adds a *NoSpaceError to err if the disk of dir is full. Most errors that a full disk causes do not mention it.
func explainFullDisk(dir string, err error) error {
	if _, isNoSpace := errors.AsType[*NoSpaceError](err); isNoSpace || err == nil {
		return err
	}
	if spaceErr := CheckFreeSpace(dir, 0, 0); spaceErr != nil {
		return fmt.Errorf("%w: %w", spaceErr, err)
	}
	return err
}

// moduleFileNames returns the names of a module's files, the database first.
func moduleFileNames(module string) []string {
	names := []string{store.FileOf(module)}
	for _, suffix := range moduledb.Suffixes {
		names = append(names, store.FileOf(module)+suffix)
	}
	return names
}

// isDatabaseFile reports whether name belongs to a module's database or to one of its journal files.
func isDatabaseFile(name string) bool {
	for _, suffix := range append(moduledb.Suffixes[:], "") {
		if module, ok := strings.CutSuffix(name, store.FileOf("")+suffix); ok && store.IsModule(module) {
			return true
		}
	}
	return false
}

// removeKnownFiles empties a folder, except for the names in keep. As a precaution, it removes nothing if isKnown returns false for an
// entry. It then returns that entry's name.
func removeKnownFiles(dir string, isKnown func(name string) bool, keep ...string) (unknownFile string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return slices.Contains(keep, e.Name()) })
	for _, e := range entries {
		if !isKnown(e.Name()) {
			return e.Name(), nil
		}
	}
	for _, e := range entries {
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return "", err
		}
	}
	return "", nil
}

// isInside reports whether path is folder or lies below it, following symbolic links. It returns false if either does not exist.
func isInside(path, folder string) (bool, error) {
	folderInfo, err := os.Stat(folder)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	for err == nil {
		var info os.FileInfo
		if info, err = os.Stat(path); err == nil && os.SameFile(info, folderInfo) {
			return true, nil
		}
		if path == filepath.Dir(path) {
			break
		}
		path = filepath.Dir(path)
	}
	if err != nil {
		return false, fmt.Errorf("resolve the path %s: %w", path, err)
	}
	return false, nil
}

// inodeNumber returns a file's inode number, which a rename does not change.
func inodeNumber(path string) (uint64, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return 0, err
	}
	return info.Sys().(*syscall.Stat_t).Ino, nil
}
