package admin

import (
	"time"

	"holon/modules/storage/backup"
)

// BackupRequest is what the verb asks of a node, BackupReply what it answers.
type BackupRequest struct {
	// To is an absolute path on the node's machine.
	To string `json:"to"`
}

// BackupReply is what the node answers when the backup is whole.
type BackupReply struct {
	Dir string `json:"dir"`
	// SameDisk says that the backup is lost with the disk of the data.
	SameDisk bool `json:"same_disk"`
	// MovedFilesDir is the folder that has the modules' files after a backup for a move.
	MovedFilesDir string `json:"aside,omitempty"`
	backup.Manifest
}

// LastBackup is what a node remembers of its last backup, in its folder.
type LastBackup struct {
	Dir     string    `json:"dir"`
	TakenAt time.Time `json:"taken_at"`
	Modules []string  `json:"modules"`
}

// BackupFault is a backup that came to nothing.
type BackupFault struct {
	Dir    string    `json:"dir"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
	// DamagedModule is the module whose store was found damaged by it.
	DamagedModule string `json:"damaged,omitempty"`
}

// CodeDataCorrupt is the code of the problem that a store is damaged.
const CodeDataCorrupt = "data_corrupt"
