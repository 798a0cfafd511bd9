// Package backup has no code. Its sub-packages implement the two kinds of backup of a node's SQLite databases.
//
// An on-demand backup is a folder with one copy of the databases, which "holon backup" writes. The continuous backup is a stream of
// changes that a running node sends to a folder or to S3, if backup.to is set.
//
//	ondemand            takes an on-demand backup, records the last one, and suggests the restore command for damaged data
//	continuous          writes the continuous backup, with its compaction, its retention and its lag
//	continuous/archive  defines the layout of the continuous backup, and restores from it, also to a point in time
//	continuous/target   stores the files of the continuous backup in a folder or on S3
//	topology            the record of the cluster that both kinds of backup store, and that a restore writes back
//
// The commands are in cmd/internal/cli/data. Package modules/runtime/backup copies the databases for an on-demand backup, and puts
// restored databases of either kind into the data dir.
package backup
