package admin

import (
	"time"

	"holon/modules/storage/backup"
)

// BackupOrder is what the verb asks of a node, BackupTaken what it answers.
type BackupOrder struct {
	// To is an absolute path on the node's machine.
	To string `json:"to"`
}

// BackupTaken is what the node answers when the backup is whole.
type BackupTaken struct {
	Dir string `json:"dir"`
	// SameDisk says that the backup is lost with the disk of the data.
	SameDisk bool `json:"same_disk"`
	// Aside is the folder that has the modules' files after a backup for a move.
	Aside string `json:"aside,omitempty"`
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
	// Damaged is the module whose store was found damaged by it.
	Damaged string `json:"damaged,omitempty"`
}

// DataCorrupt is the code of the problem that a store is damaged.
const DataCorrupt = "data_corrupt"
