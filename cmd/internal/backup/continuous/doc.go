// Package continuous writes the continuous backup: a running node sends its changes to a folder or to S3 in short intervals. Package
// archive defines the layout of that backup and restores from it. Package target stores the files.
//
// A generation is a full copy of the node's modules, followed by rounds. A round is a batch of the database pages that have changed in
// all modules, with one file for each module in Litestream's LTX format. A generation is published when its full copy is complete, and
// only then can it be restored.
//
// A [Writer] has at most two writers of generations: one for the published generation, and one for the full copy of the next. Each has its
// own followers, so the published generation continues during the full copy. A full copy needs space on the local disk, and the journals
// grow while it is read.
//
// # Rounds
//
//  1. After each commit, a store's writer records the numbers of the written pages in the bitmap of a storage.Follower.
//  2. storage.ReadChanges begins a read transaction in all stores at one instant, and the round encodes the recorded pages into local
//     buffers. This step does not wait for the network, so SQLite restarts its journals as usual.
//  3. The round uploads one file for every module, all with the same transaction ID, and retries until that succeeds. Only then does the
//     next round begin.
//
// So no database write waits for an upload, and a failing target costs only one round's buffers and the bitmaps.
//
// The lag is the age of the oldest commit in a bitmap or in a buffer. A round records that commit's time before the follower forgets it, so
// the lag never misses a commit that is between the two.
//
// # When a generation begins
//
// A generation continues after a clean stop, after `holon restart`, and when a module moves away. An idle node makes no rounds, and health
// checks do not count as changes. A new generation begins in these cases:
//   - The node starts for the first time, after a restore, or with another backup.to. The node knows of no backup until the full copy is
//     complete, and its lag is +Inf.
//   - The node has crashed, or a file was changed while the node was stopped. Until the full copy is complete, the last generation can be
//     restored, but lacks the newer changes. The lag counts from the end of that generation.
//   - A module moves to the node. The other modules stay up to date, but the new module has no backup here until the full copy is complete.
//   - The generation has 200,000 rounds, or 24 hours of changes, or changes for backup.keep if that is shorter. The same happens if the
//     clock is set back by more than a minute. The last generation stays up to date meanwhile.
//
// A full copy begins again if a module restarts or moves, and the node first deletes the unfinished copy. A full copy needs all modules to
// be open. While a module is stopped after a failed restart, the last generation continues for the other modules if it can.
//
// # What is kept
//
// Compaction merges old rounds, so older restore points are further apart. The times in this list hold for a steady load and the default
// interval of 500 ms:
//   - Each of the last 1,200 rounds or more can be restored: every half second for 10 minutes.
//   - Every 60th of the last 7,200 rounds or more can be restored: every 30 s for an hour.
//   - Every 1,200th round can be restored for backup.keep: every 10 minutes.
//
// The node deletes a generation when a later generation began more than backup.keep ago. So data stays for up to a day longer than
// backup.keep. The node deletes only earlier generations of its own data, and never the last generation of a module that it still has. The
// backup of a module that has moved away, or that --new-store has emptied, expires like any other.
//
// # Costs
//
// A full copy, or a round with more than 4 MiB of one module, waits for its upload in an unnamed file in the data dir. If less than
// data.min_free plus 32 MiB would stay free, the backup fails, so that the modules keep their space. A target folder on the same disk
// leaves as much space free, and the node warns of such a folder.
//
// A busy node uploads one file for each module in each interval, which is 518,400 requests a day for three modules at 500 ms. Compaction
// reads each round once more from the target. docs/performance.md has the cost in CPU time.
//
// # Failures
//
// While the target fails, the log gets one line at the first failure, one every 5 minutes, and one at the end. `holon describe` shows the
// error, and /status has it under continuous_backup. holon_backup_errors_total counts the failed attempts to write, compact or delete.
// holon_backup_written_bytes_total includes full copies and compaction.
//
// If somebody deletes a full copy from the target, the node notices within 30 s, or within 10 minutes if it is idle, and makes a new full
// copy. After any failure, the node also checks as soon as the target responds. It finds a missing or damaged round when it merges that
// round. Only `holon backup verify` finds later damage.
//
// # Litestream
//
// The backup holds whole pages in Litestream's format, so Litestream's restore, its compaction and its command can read the files. The cost
// is that an index on random values adds a page to the backup for each write. Litestream's DB type, which follows a database, is not used.
// It would take the write lock, control the checkpoints, and give each module an instant of its own.
//
// Compaction merges by transaction ID and not by time, with 60 and then 1,200 rounds in a file. So the files of all modules have the same
// bounds, even across a crash. Files are deleted only when every module has their replacement. The full copy belongs to no compaction
// level, so compaction never reads it again.
//
// Litestream's command restores each module separately. To get one instant, pass the same -txid for all modules. Its flag -timestamp uses
// the times of the files, so it is wrong for a folder that was copied. holon reads the times from the files' contents.
//
// # Restarts
//
// The file MODULE.backup in the data dir names the module's generation. A clean stop adds the last transaction and a fingerprint of the
// closed database. The next start continues the generation only if the database still has that fingerprint, and the target ends with that
// transaction. A crash loses the bitmaps, so it costs a new generation with a full copy.
//
// Two copies of a data dir could both try to continue a generation. So files are created exclusively, and the first round after a start
// uploads one module's file before the others. Only the node that creates that file writes the rest of the round.
// The other node begins its own generation, and `holon describe` reports the conflict. Another node name does not separate the two copies.
// While the original is stopped or idle, the copy counts as its successor, and deletes its generations after backup.keep. A node that
// another node has replaced writes nothing more.
//
// # Files
//
//   - writer.go has the methods that the node calls.
//   - planner.go starts a generation when one is due, and handles its end.
//   - generation_writer.go writes the full copy and the rounds of one generation.
//   - rounds.go reads and uploads one round, and upload_buffer.go holds the round meanwhile.
//   - compaction.go merges rounds into larger files.
//   - retention.go deletes generations that are older than backup.keep.
//   - moves.go records in the backup which modules have moved to other nodes.
//   - lag.go tracks how far each module is backed up.
//   - status.go has the status and the metrics.
//   - failures.go retries, counts and logs failures.
//   - state_files.go maintains the MODULE.backup files in the data dir.
package continuous
