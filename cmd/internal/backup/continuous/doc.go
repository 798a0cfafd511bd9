// Package continuous writes the continuous backup of a running node. Package archive has the layout, and reads it.
//
// A [Writer] has at most two streams, each of which writes one generation: the published one, and the next one while it makes its
// first copy. A stream works in rounds. A round reads the changed pages of all modules at one instant into a local spool, and then
// uploads one LTX file for each module until that succeeds. Meanwhile the stores only note page numbers, so no write waits for the
// target.
//
//	writer.go    what the node calls
//	planner.go   when a generation begins, and what its end means
//	stream.go    the life of one generation
//	rounds.go    reads and uploads a round; spool.go holds it in between
//	compact.go   merges rounds
//	history.go   the published generations: marks of moves, and retention; upkeep.go says when
//	notes.go     what the data dir remembers
//	status.go    the lag and the metrics; faults.go logs and counts failures
package continuous
