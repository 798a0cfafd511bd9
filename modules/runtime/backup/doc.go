// Package backup copies the SQLite databases of a node into a folder, all as of one instant, and restores such a backup into the data
// dir of a stopped node. The commands decide when a backup is due.
//
// [Take] (take.go) and [TakeStopped] (stopped.go) write a backup into a targetDir (target.go). [Verify] checks a backup. [Restore]
// runs a restorer (restore.go, source.go), which stages the copies, and then a fileSwapPlan (swap.go), which moves them into place.
//
// # Taking a backup
//
//  1. All writers pause while moduledb.TakeCut opens a read transaction in every store. Each transaction keeps seeing its store as of that
//     instant, and the writers continue.
//  2. SQLite's backup API copies the stores from these transactions.
//  3. The copies are synced, read again and fully checked, and their rows are counted.
//
// For a stopped node, TakeStopped takes the modules' locks instead of pausing writers.
//
// The instant is the same for all modules, so no module knows more about another module in the backup than it did in the node. A backup
// holds what kill -9 of the whole node would have left, and the event log continues from there.
//
// # Format
//
// A backup is a folder with manifest.json and one file for each module, <module>.db. Each file is a complete database without a
// journal. The manifest is a JSON object of format 1. Fields may be added within a format, and a reader rejects a higher format. The
// fields are:
//   - format, node and taken_at;
//   - holon: the version that took the backup;
//   - held_us: how long writers were paused, in microseconds;
//   - stopped: true if no node ran the modules, in which case node is empty;
//   - topology: see cmd/internal/backup/topology;
//   - stores: for each file its module, file, store_id, bytes, sha256, schema (the versions of the module and its parts), rows (by
//     table) and summary.
//
// The summary holds the counts of the event log: events, open, parked and receipts. If a delivery is open or parked, oldest_open_us is
// the time of the oldest such event, in microseconds since 1970. A file without an event log has no summary.
//
// The folder is called <name>.partial until all files have been written, synced, read again and verified. The next backup of the same
// name replaces a partial folder that a crash has left. A file named lock is not part of a backup, and readers ignore it.
//
// The stores are copied one after the other. Each store keeps its snapshot open until it has been copied, so its journal grows
// meanwhile. The backup fails before the disk of the data dir runs low on space.
//
// A backup for a move finally puts the modules' files into <data dir>/replaced-<time>, with a copy of the manifest.
//
// # A restore
//
// A restore first stages the copies in <data dir>/restoring. If it stops during that phase, the data is unchanged. It then writes
// restoring/swap.json, and its modules do not open while it exists. The existing files move to <data dir>/replaced-<time>, the copies
// take their place, and the data dir records the new store IDs. Finally swap.json is removed. A restore that finds a swap.json
// finishes that plan first. A continuous backup is restored in the same way: RestoreParams.Fetch writes its files into restoring.
//
// The data dir's record of a store ID does not count as data of the module. If only the record exists, a restore replaces it even
// without RestoreParams.Replace. Otherwise the record moves away with the store's files, so that they still match if an operator moves
// them back.
//
// A restored database is a new store with a new ID, because the original may turn up again with other rows in it. The cost is that an
// operator needs --new-store to go back to the files that a restore has moved away.
//
// A restore replaces whole files, and never merges data. Backups of two nodes are from two instants, so after a restore a module may know
// more or less about another module than that module holds. The nodes compare their event logs after each start, also of a PostgreSQL
// server, and correct the differences. Package eventlog implements that, and eventlog.PrepareRestoredLog prepares the deliveries and the
// inbox of a restored database.
package backup
