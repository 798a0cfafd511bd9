package store

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"holon/transport/runtime/formats"
)

// FileOf returns the name of a module's SQLite file in the data dir. The names of its journal files add one of [Suffixes].
func FileOf(module string) string { return module + ".db" }

func DatabasePath(dataDir, module string) string { return filepath.Join(dataDir, FileOf(module)) }

// LockFile returns the path of a module's lock. A process holds this lock while it uses the module's SQLite file.
func LockFile(dataDir, module string) string { return filepath.Join(dataDir, module+".lock") }

// IsModule reports whether name is a valid module name. It accepts every name that formats.IsModuleName accepts, and also any
// snake_case name of up to 63 characters.
func IsModule(name string) bool {
	return formats.IsModuleName(name) || SnakeCasePattern.MatchString(name)
}

var SnakeCasePattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,62}$`)

// ReplacedPrefix begins the name of each folder that moduledb.MakeReplacedDir creates.
const ReplacedPrefix = "replaced-"

// Swap is the content of swap.json, a marker file that shows that a restore is replacing database files. The restore writes the marker
// before it replaces the first file, and removes it after the last. Meanwhile the listed modules have a mix of old and restored files,
// and must not be opened.
type Swap struct {
	formats.Mark
	// From names the backup that is being restored.
	From    string   `json:"from"`
	Modules []string `json:"modules"`
	// Replaced is the folder to which the restore moves the old database files. It is empty if there were no old files.
	Replaced string `json:"replaced,omitempty"`
}

// SwapFormat is the format version of swap.json, the marker file of a running restore. This release writes this version, and rejects
// later versions.
const SwapFormat = 1

// RestoreDir returns the working folder of a restore in a data dir.
func RestoreDir(dataDir string) string { return filepath.Join(dataDir, "restoring") }

// SwapFile returns the path of the marker file that exists while a restore replaces database files. SwapFile has the details.
func SwapFile(dataDir string) string { return filepath.Join(RestoreDir(dataDir), "swap.json") }

// UnfinishedRestoreError reports that a restore from a backup was interrupted while it replaced the database files. Running the
// restore again finishes it.
type UnfinishedRestoreError struct {
	Dir string
	Swap
}

// Error names the affected modules, the backup and the folder with the old files.
func (e *UnfinishedRestoreError) Error() string {
	text := fmt.Sprintf("restore of %s in %s from the backup %s was interrupted while it exchanged files",
		strings.Join(e.Modules, ", "), e.Dir, e.From)
	if e.Replaced != "" {
		text += "; what was there before is in " + e.Replaced
	}
	return text
}
