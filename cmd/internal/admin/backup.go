package admin

import (
	"time"

	"holon/modules/runtime/backup"
)

// BackupRequest is the body of POST /backup.
type BackupRequest struct {
	// To is the folder for the backup, as an absolute path on the node's machine.
	To string `json:"to"`
}

// BackupReply describes a backup that is complete.
type BackupReply struct {
	Dir string `json:"dir"`
	// SameDisk is true if the backup is on the same disk as the data, so that a disk failure would destroy both.
	SameDisk bool `json:"same_disk"`
	// MovedFilesDir is set if the backup was made to move the modules to a new data dir. It is the folder in which their original files
	// were set aside.
	MovedFilesDir string `json:"aside,omitempty"`
	backup.Manifest
}

// LastBackup describes a node's last successful backup. The node stores it in its own folder.
type LastBackup struct {
	Dir     string    `json:"dir"`
	TakenAt time.Time `json:"taken_at"`
	Modules []string  `json:"modules"`
}

// BackupFault describes a failed backup.
type BackupFault struct {
	Dir    string    `json:"dir"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
	// DamagedModule is set if the backup failed because this module's store is damaged.
	DamagedModule string `json:"damaged,omitempty"`
}

// CodeDataCorrupt is the error code for a damaged store.
const CodeDataCorrupt = "data_corrupt"

// ContinuousBackup is the state of a node's continuous backup.
type ContinuousBackup struct {
	To              string  `json:"to"`
	IntervalSeconds float64 `json:"every_seconds"`
	// Modules lists the modules in the backup. Only modules on SQLite are included.
	Modules []string `json:"modules"`
	// Generation is the backup folder that currently receives changes, as NODE/GENERATION. Each such folder holds one full copy and
	// the changes since. The field is empty until the first copy is complete.
	Generation string `json:"generation,omitempty"`
	// Copying is true while a full copy is being made.
	Copying bool `json:"copying,omitempty"`
	// LagSeconds is the age of the oldest commit that is not backed up yet, or 0 if there is none. UnsavedModules lists the modules
	// that have no known copy in the backup. LagSeconds ignores those modules.
	LagSeconds     float64  `json:"lag_seconds"`
	UnsavedModules []string `json:"unsaved,omitempty"`
	// Fault is the error of the last attempt, if that failed.
	Fault      string    `json:"fault,omitempty"`
	FaultSince time.Time `json:"fault_since,omitzero"`
	// ConflictingGeneration names a folder of this node's backup into which a second node with the same name has written.
	ConflictingGeneration string `json:"rival,omitempty"`
	// SameDisk is true if the backup is on the same disk as the data, so that a disk failure would destroy both.
	SameDisk bool `json:"same_disk,omitempty"`
}

// Lag returns LagSeconds as a duration, rounded to milliseconds.
func (c *ContinuousBackup) Lag() time.Duration {
	return time.Duration(c.LagSeconds * float64(time.Second)).Round(time.Millisecond)
}
