// Package data implements the commands for the modules' events, schedules, flows, backups and databases. [Commands] lists them, and each
// command is in the files that begin with its name.
//
// events, schedules, flows and the backup of a running node send requests to the admin port of a node. restore, compact, db copy and backup
// --stopped work on the files of a stopped node.
//
// restore, backup ls and backup verify share backupReader, which finds and verifies a backup, and backup_output.go, which describes
// one. restore_subscribers.go works out what a restore means for event subscribers. restore_metadata.go restores the records of where
// the node's other modules are.
package data
