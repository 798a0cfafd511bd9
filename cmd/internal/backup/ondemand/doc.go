// Package ondemand takes the single backups that "holon backup" requests, of a running node or of a stopped one. Package
// modules/runtime/backup copies the databases.
//
// A [Manager] runs in the node and handles the request (running_node.go). [BackUpStoppedModules] runs in the command's own process
// (stopped_node.go). Both record the last backup in the data dir (last_backup.go). [AddRestoreAdvice] adds the matching restore command
// to an error about damaged data (restore_advice.go).
//
// A running node takes its backup itself, because only its writers know when no transaction is in progress. The cost is that the node must
// be allowed to write to the backup's folder.
//
// A stopped node is backed up only on request, with --stopped or --move. Such a backup holds the modules' locks, so it would keep a
// restarting node down. The cost is that a scheduled backup fails while the node is stopped. The backup takes every module that has a file
// in the data dir, or the modules in --only. The command exits with 75 if a node runs one of those modules. Files that root writes get the
// owner of the data dir.
package ondemand
