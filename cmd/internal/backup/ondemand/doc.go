// Package ondemand takes the single backups that "holon backup" requests, of a running node or of a stopped one. Package
// modules/storage/backup copies the databases.
//
// A [Manager] runs in the node and handles the request (running_node.go). [BackUpStoppedModules] runs in the command's own process
// (stopped_node.go). Both record the last backup in the data dir (last_backup.go). [AddRestoreAdvice] adds the matching restore command
// to an error about damaged data (restore_advice.go).
package ondemand
