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
// docs/reference/continuous-backup.md says when a generation begins, what is kept, and how failures show.
//
// # Rounds
//
//  1. After each commit, a store's writer records the numbers of the written pages in the bitmap of a sqlite.Follower.
//  2. sqlite.ReadChanges begins a read transaction in all stores at one instant, and the round encodes the recorded pages into local
//     buffers. This step does not wait for the network, so SQLite restarts its journals as usual.
//  3. The round uploads one file for every module, all with the same transaction ID, and retries until that succeeds. Only then does the
//     next round begin.
//
// So no database write waits for an upload, and a failing target costs only one round's buffers and the bitmaps.
//
// The lag is the age of the oldest commit in a bitmap or in a buffer. A round records that commit's time before the follower forgets it, so
// the lag never misses a commit that is between the two.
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
// # Restarts
//
// The file MODULE.backup in the data dir names the module's generation. A clean stop adds the last transaction and a fingerprint of the
// closed database. The next start continues the generation only if the database still has that fingerprint, and the target ends with that
// transaction. A crash loses the bitmaps, so it costs a new generation with a full copy.
//
// A node on a copy of a data dir ignores the MODULE.backup files, which record when their folder was created. A clone of a whole disk has
// that time too, so two nodes could still try to continue one generation. Therefore files are created exclusively, and the first round
// after a start uploads one module's file before the others. Only the node that creates that file writes the rest of the round. The other
// node begins its own generation, and `holon describe` reports the conflict. While the original is stopped or idle, the clone counts as its
// successor. A node that another node has replaced writes nothing more.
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
