package operate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/transport/formats"
	"holon/transport/trust"
)

// authorityWait is how long a command waits for others that replace the authority.
const authorityWait = 30 * time.Second

// replaceAuthority puts the next authority into a data dir, and returns it with the time at which all former ones end.
func replaceAuthority(ctx context.Context, dir string, ttl time.Duration, removed []string) (_ *trust.Authority, until time.Time, err error) {
	lock, err := lockAuthority(ctx, dir) // or one of two removals at once would be lost
	if err != nil {
		return nil, until, err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	a, err := signing(dir)
	if err != nil {
		return nil, until, err
	}
	now := time.Now()
	next, err := a.Next(now, now.Add(ttl), removed...)
	if err != nil {
		return nil, until, err
	}
	text, err := next.Encode()
	if err == nil {
		err = formats.Replace(credentials.AuthorityPath(dir), text)
	}
	if err == nil {
		err = storage.SyncDir(filepath.Join(dir, datadir.AuthorityDir))
	}
	if err != nil {
		return nil, until, fmt.Errorf("write the authority: %w", err)
	}
	for _, name := range removed {
		err = errors.Join(err, credentials.RecordIssued(dir, credentials.Issued{Node: name, How: credentials.IssuedNoMore}))
	}
	return next, now.Add(ttl), errors.Join(err, giveToOwner(dir))
}

func lockAuthority(ctx context.Context, dir string) (*storage.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, authorityWait)
	defer cancel()
	for {
		lock, err := storage.Acquire(filepath.Join(dir, datadir.AuthorityDir, "lock"), storage.ThisProcess(""))
		if _, locked := errors.AsType[*storage.LockedError](err); !locked {
			return lock, err
		}
		select {
		case <-ctx.Done():
			return nil, &exit.Error{Code: exit.InUse, Text: "another command is replacing the authority: " + err.Error(), Next: "try again when it has ended"}
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// giveToOwner gives the owner of a data dir what root has written beside the authority. A node that runs as that user could not read it.
func giveToOwner(dir string) error {
	heir, err := storage.FileOwnerOf(dir)
	if err != nil || heir == (storage.FileOwner{}) {
		return err
	}
	root, err := os.OpenRoot(dir) // no link leads out of it
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // it only read
	return fs.WalkDir(root.FS(), datadir.AuthorityDir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && (d.IsDir() || d.Type().IsRegular()) {
			var f *os.File
			if f, err = root.Open(path); err == nil {
				err = errors.Join(heir.Give(f), f.Close())
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // a temporary file of another command
			return nil
		}
		return err
	})
}
