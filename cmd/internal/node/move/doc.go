// Package move moves a module from one running node, the source, to another, the target. It implements the protocol of holon move.
// Package datadir/moves keeps the records of moves on disk, and docs/design/move.md lists the steps.
//
// # Types and files
//
//   - [Source] serves the requests on the source node. It runs an outgoingMove for each move. That uses a pageSender for the database's
//     pages, and a runningModuleCopier if the module is running.
//   - [Target] serves the requests on the target node. It checks the move (plan.go), and runs an incomingMove, whose pageReceiver writes
//     the pages.
//   - [StartOrphanedModule] starts a module that has no source, as holon move --force does.
//   - [ProgressTracker] holds the progress of moves, for the admin API, the log and the metrics.
//   - [LocalModules] starts and stops the node's modules for both sides.
//
// # Rules
//
// A module's home is the one node that runs it from its SQLite file. The source decides each move once: it either records the
// hand-over, or aborts the move for good. A crash before that record counts as an abort.
//
// The target starts a module that has a file only after it has learned of the hand-over. It deletes a complete copy only after the
// source has aborted the move, or a node has reported that it still has the same store. So a lost message can delay a move, but cannot
// give a module two homes.
//
// Both sides retry until they agree. The source repeats its hand-over message, and a target that receives no decision polls the
// source.
package move
