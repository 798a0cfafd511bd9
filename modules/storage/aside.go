package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// ReplacedPrefix is what the names of the folders begin with that Aside makes.
const ReplacedPrefix = "replaced-"

// Aside makes a folder in a data dir for files that something else takes the place of, and returns its name.
func Aside(dataDir string) (name string, err error) {
	heir, err := FileOwnerOf(dataDir)
	stamp := ReplacedPrefix + time.Now().UTC().Format("20060102T150405Z")
	for n := 1; err == nil; n++ {
		name = stamp
		if n > 1 {
			name = fmt.Sprint(stamp, "-", n)
		}
		if err = os.Mkdir(filepath.Join(dataDir, name), 0o700); !errors.Is(err, fs.ErrExist) {
			break
		}
		err = nil
	}
	if err == nil {
		err = heir.GiveDir(filepath.Join(dataDir, name))
	}
	if err != nil {
		return "", fmt.Errorf("make a folder for what is replaced: %w", err)
	}
	return name, SyncDir(dataDir)
}
