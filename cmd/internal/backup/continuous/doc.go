// Package continuous writes the continuous backup: a running node sends its changes to a folder or to S3 in short intervals.
// Package archive defines the layout of that backup and restores from it. Package target stores the files.
//
// A generation is a full copy of the node's modules, followed by rounds. A round holds the pages that have changed in all modules up to
// one instant, as one file for each module in Litestream's LTX format. A generation is published when its full copy is complete, and
// only then can it be restored.
//
// A stream writes one generation. A [Writer] has at most two streams: one for the published generation, and one for the full copy
// of the next. A stream reads each round into local spools, and retries the upload until it succeeds. Meanwhile a storage.Follower
// records only the numbers of changed pages, so no database write waits for the target.
//
//	writer.go       Writer: the methods that the node calls
//	planner.go      planner: starts a generation when one is due, and handles the end of a stream
//	stream.go       stream: the full copy, the rounds and the last round of one generation
//	rounds.go       roundWriter: reads and uploads one round
//	spool.go        spool: buffers a round until it is uploaded
//	compaction.go   compactor: merges rounds into larger files
//	retention.go    retention: deletes generations that are older than backup.keep
//	moves.go        moveRecorder: records in the target which modules have moved to other nodes
//	lag.go          coverage: how far each module is backed up, and the lag
//	status.go       the status and the metrics
//	failures.go     failureTracker: retries, counts and logs failures
//	state_files.go  stateFiles: the MODULE.backup files in the data dir
package continuous
