package move

import (
	"errors"
	"fmt"
	"math/bits"
	"path/filepath"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/terminal"
	"holon/modules/storage"
	"holon/transport/status"
)

// syncEvery is how many bytes the target writes between two syncs. A larger sync would delay the commits of the modules that it runs.
const syncEvery = 4 << 20

// incoming is the copy that a target writes. No database has it open.
type incoming struct {
	file    *moves.Incoming
	minFree int64
	// size is how far the file has been written, and unsynced how many bytes since the last sync.
	size, unsynced int64
}

// write applies the pages of a message. After the last one the file is whole and on disk.
func (in *incoming) write(m admin.MoveMessage) error {
	if err := checkPages(m); err != nil {
		return err
	}
	pageSize := int64(m.PageSize)
	total := int64(m.PageCount) * pageSize
	if err := checkRoom(filepath.Dir(in.file.Name()), total-in.size, in.minFree); err != nil {
		return err
	}
	for from, to := 0, 1; from < len(m.PageNumbers); from, to = to, to+1 {
		for to < len(m.PageNumbers) && m.PageNumbers[to] == m.PageNumbers[to-1]+1 {
			to++
		}
		run, at := m.Data[from*m.PageSize:to*m.PageSize], int64(m.PageNumbers[from]-1)*pageSize
		if _, err := in.file.WriteAt(run, at); err != nil {
			return err
		}
		in.size = max(in.size, at+int64(len(run)))
	}
	in.unsynced += int64(len(m.Data))
	switch {
	case m.Kind == admin.MessageLast:
		return errors.Join(in.file.Truncate(total), in.file.Sync())
	case m.Kind == admin.MessageSync || in.unsynced >= syncEvery:
		in.unsynced = 0
		return in.file.Sync()
	}
	return nil
}

// checkPages refuses a message whose parts do not fit together.
func checkPages(m admin.MoveMessage) error {
	valid := m.PageSize >= 512 && m.PageSize <= 1<<16 && bits.OnesCount(uint(m.PageSize)) == 1 && m.PageCount > 0 && len(m.Data) == len(m.PageNumbers)*m.PageSize
	for _, n := range m.PageNumbers {
		valid = valid && n >= 1 && n <= m.PageCount
	}
	if !valid {
		return status.New(status.Malformed, "", "%d bytes are not %d pages of a file with %d pages of %d bytes", len(m.Data), len(m.PageNumbers), m.PageCount, m.PageSize)
	}
	return nil
}

// room returns how many bytes the disk of dir has free beside minFree.
func room(dir string, minFree int64) (int64, error) {
	free, err := storage.Free(dir)
	return max(free-minFree, 0), err
}

func checkRoom(dir string, need, minFree int64) error {
	has, err := room(dir, minFree)
	if err == nil && need > has {
		err = fmt.Errorf("%w: the copy needs %s more, and %s is free beside data.min_free (%s)", errNoRoom, terminal.FormatBytes(need), terminal.FormatBytes(has), terminal.FormatBytes(minFree))
	}
	return err
}

var errNoRoom = errors.New("the disk is too full")
