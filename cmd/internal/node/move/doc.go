// Package move moves a module from one running node, the source, to another, the target. It implements the protocol of holon move.
// Package datadir/moves keeps the records of moves on disk, and package node/lifecycle keeps a restart and a move of one module apart.
//
// The node that receives the command has the source check its side, tells the target to expect the move, and tells the source to begin.
// From then on the source leads, and the command only watches.
//
// docs/reference/moves.md has the limits, and says how a move behaves with backups, stops and full disks.
//
// # Types and files
//
//   - [Source] serves the requests on the source node. It runs an outgoingMove for each move. That uses a pageSender for the database's
//     pages, and a runningModuleCopier if the module is running.
//   - [Target] serves the requests on the target node. It checks the move (plan.go), refuses what the module would lose (losses.go), and
//     runs an incomingMove, whose pageReceiver writes the pages.
//   - [StartOrphanedModule] starts a module that has no source, as holon move --force does.
//   - [ProgressTracker] holds the progress of moves, for the admin API, the log and the metrics.
//   - [LocalModules] starts and stops the node's modules for both sides.
//
// # Steps
//
// Each step logs a line with the attribute "step". The list also says what a crash of either node, or a network partition, leaves behind.
//
//  1. expect: The target checks its certificate, database engine, migrations, settings and disk space, and constructs the module. A dry
//     run ends with the checks. A failure changes nothing.
//  2. begin, copying, receiving, copied: The source sends changed pages, 1 MiB at a time, until the rest would take about 100 ms. The
//     target writes them to incoming/, and syncs every 4 MiB. After a failure the target removes the partial copy.
//  3. hold, held: The source adds a mark to the store (store.Tenure), makes new calls wait, lets running calls finish, stops the module
//     and closes its store. After a failure the source is still the home.
//  4. last, whole, sent: The target writes the last pages, syncs, and records that its copy is complete. If the target does not respond
//     within 1.5 s, the source starts the module again. After a failure the source is still the home, and the target polls it.
//  5. giving, given: The source records the hand-over, and renames its file into moved/. The rename is the point of no return: before it
//     the source is the home, and after it the source never serves from that file again.
//  6. released: The source gives up the home, and removes the module. After a failure no node serves the module, until the target learns of
//     the hand-over.
//  7. taking, taken, started: The target puts the file in place, records the take-over, starts the module and tells all nodes. From that
//     record on, the target is the home.
//  8. confirmed, done: The source records the target's confirmation, and tells all nodes that it no longer has the module. After a failure
//     the source requests the confirmation again.
//
// During the copy, a sqlite.Follower records only the numbers of changed pages, in a bitmap. So memory does not grow with the writes or
// with the duration of the copy, and a page that changes often is sent once in each pass.
//
// Three cases differ:
//   - If both nodes share a data dir, no pages are sent and the file stays in place. The record of the hand-over is the point of no return.
//   - If the module has no SQLite file, no call waits. The target starts the module before the step "whole", and the source stops it after
//     the step "given".
//   - If the module is stopped, the source reads the closed file while it holds the file's lock.
//
// If no node runs a module without an SQLite file, the command simply starts the module on the target.
//
// # Why a module has at most one home
//
// A module's home is the one node that runs it from its SQLite file. The source decides each move once: it either records the hand-over, or
// aborts the move for good. A crash before that record counts as an abort.
//
// The source decides alone, because two nodes cannot agree on more without a quorum. No timeout makes a node the home, because that would
// give a module two homes during a network partition. Only --force does, and it creates a new store that the cluster prefers to the old
// store. The cost is that the module is unavailable if a node is lost between the steps "whole" and "taken". That lasts until the node
// returns, or an operator runs holon move --force.
//
// The target starts a module that has a file only after it has learned of the hand-over. It deletes a complete copy only after the
// source has aborted the move, or a node has reported that it still has the same store. So a lost message can delay a move, but cannot
// give a module two homes.
//
// A source that has lost its disk cannot report that it has the store. If another store has replaced the store that was moving, the target
// keeps its copy in moved/.
//
// Both sides retry until they agree. The source repeats its hand-over message, and a target that receives no decision polls the
// source.
//
// Messages with pages are numbered, and the target skips a message that it has already applied. So a late message cannot overwrite a newer
// page. The target also remembers the IDs of the last 16 moves that brought a module, and confirms them even after the module has moved on.
//
// # Trust
//
// Only an operator can make a node expect or begin a move. The source needs no operator rights: the target accepts pages only for a move ID
// that it expects, from a peer whose certificate names the source and the module. So the move ID is not a secret, and GET /moves shows it
// without the admin token. The module and the two nodes come from the operator's request, never from a node's response.
package move
