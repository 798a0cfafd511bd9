// Package moves records on disk which modules have moved to or from a data dir. It also performs the durable steps of a move, on both
// the source node and the target node. It uses no network: package node/move has the protocol.
//
// A [Journal] is one node's access to the [Records] of these moves. steps.go has the steps of an ordinary move, and force.go has the
// steps of "holon move --force". A [Placement] lists the modules that a node runs: the modules of its -m flag, adjusted for the moves.
// [Restore] puts the records from a backup back.
//
// # Files
//
//   - moves.json holds the records of all nodes of the data dir.
//   - incoming/MODULE.db is a copy that is being received, or that is complete and waits until the source gives the module up.
//   - moved/MODULE.db is the last copy of a module that has moved away.
//
// A copy in moved/ is deleted only in favor of a later copy of the same store. A copy of another store may hold writes that exist nowhere
// else, so it stays, or goes to a folder replaced-<time>.
//
// The records in moves.json correct -m at each start, and the node's start-up output says how. --new-store and a restore overrule the
// records. Data that has moved away opens on no node of the data dir.
//
// The file MODULE.store, which holds the store's ID, stays when the module leaves. So an older release without moves notices that the
// store is missing, and refuses to start.
//
// # Crashes
//
// A step that moves a database file first records its intent, then renames the file, and then records the outcome. The rename is what
// counts: a reader who finds an intent checks where the file is. So no release can open a store that counts as handed over.
// [Journal.Start] finishes any interrupted step.
package moves
