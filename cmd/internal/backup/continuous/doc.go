// Package continuous writes the continuous backup: a running node sends its changes to a folder or to S3 in short intervals. Package
// archive defines the layout of that backup and restores from it. Package target stores the files.
//
// A generation is a full copy of the node's modules, followed by rounds. A round is a batch of the database pages that have changed in
// all modules, with one file for each module in Litestream's LTX format. A generation is published when its full copy is complete, and
// only then can it be restored.
//
// A [Writer] has at most two writers of generations: one for the published generation, and one for the full copy of the next. Each reads a
// round into local buffers, and retries the upload until it succeeds. Meanwhile a storage.Follower records only the numbers of changed
// pages, so no database write waits for an upload.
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
