package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// DamagedError reports that a folder does not hold a complete and intact backup.
type DamagedError struct {
	Dir string
	Err error
}

// Error names the folder and the damage.
func (e *DamagedError) Error() string { return fmt.Sprintf("backup %s is damaged: %v", e.Dir, e.Err) }

// Unwrap returns the cause.
func (e *DamagedError) Unwrap() error { return e.Err }

// newDamagedError wraps err in a *DamagedError, unless err comes from a context that has ended, which is no sign of damage.
func newDamagedError(dir string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("verify backup %s: %w", dir, err)
	}
	return &DamagedError{Dir: dir, Err: err}
}

// TargetError reports that a backup cannot be written to a folder.
type TargetError struct {
	Dir, Reason string
	// Err is the operating system's error, if there is one. It matches fs.ErrPermission if the node may not write to the folder.
	Err error
}

// Error names the folder and the reason.
func (e *TargetError) Error() string { return fmt.Sprintf("cannot back up to %s: %s", e.Dir, e.Reason) }

// Unwrap returns the operating system's error.
func (e *TargetError) Unwrap() error { return e.Err }

// NoSpaceError reports that the disk of Dir has too little free space. Need and Free are in bytes.
type NoSpaceError struct {
	Dir        string
	Need, Free int64
	// Journals is true if the disk that is too full holds the live databases. Their write-ahead logs grow while a backup copies them.
	Journals bool
}

// Error states the needed and the free space.
func (e *NoSpaceError) Error() string {
	text := fmt.Sprintf("not enough space in %s: %d bytes are needed and %d are free", e.Dir, e.Need, e.Free)
	if e.Journals {
		text += ", because its journals grow while the backup is copied"
	}
	return text
}

// PriorRestoreFinishedError reports that a restore failed, but has changed the data dir nevertheless. Before it failed, it had
// completed an earlier restore that was interrupted.
type PriorRestoreFinishedError struct {
	// Dir is the data dir. From is the backup of the earlier restore, whose data is now in Dir.
	Dir, From string
	TakenAt   time.Time
	// Err is the reason why the requested restore failed.
	Err error
}

// Error describes the earlier restore that was completed, and then the failure of the requested restore.
func (e *PriorRestoreFinishedError) Error() string {
	return fmt.Sprintf("an interrupted restore was finished first, and %s is now as of the backup %s, taken at %s: %v",
		e.Dir, e.From, e.TakenAt.Format(time.RFC3339), e.Err)
}

// Unwrap returns the reason why the requested restore failed.
func (e *PriorRestoreFinishedError) Unwrap() error { return e.Err }

// ExistsError reports that the data dir already holds data of the modules, and RestoreParams.Replace is not set.
type ExistsError struct {
	Dir string
	// Files holds the name and the size of each existing file.
	Files []string
}

// Error lists the files.
func (e *ExistsError) Error() string {
	return fmt.Sprintf("%s already holds data: %s", e.Dir, strings.Join(e.Files, ", "))
}
