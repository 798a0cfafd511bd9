// Package archive defines the layout of a continuous backup, and restores from it, also to a point in time.
// Package continuous writes such a backup.
//
// # Layout
//
//	ADDRESS/NODE/GENERATION/generation.json   the generation's modules and predecessors
//	ADDRESS/NODE/GENERATION/MODULE/           the module's LTX files, which Litestream can restore
//	ADDRESS/NODE/GENERATION/left.MODULE.json  the module has moved to another node
//	ADDRESS/NODE/GENERATION/moves.TIME.json   the node's move records and topology, if the records have changed since generation.json
//	ADDRESS/NODE/GENERATION/ahead.json        the clock was set back after the generation's last round
//
// No file is ever overwritten. generation.json is written when the generation can be restored and has caught up with its predecessor.
// It is also deleted first, so a restore never chooses an incomplete generation.
//
// A [Generation] is a full copy of a fixed set of modules, followed by rounds of changed pages. The full copy is transaction 1.
// Each round adds one LTX file for every module, with the same transaction ID and time, and begins only after the previous round is
// complete. So a transaction that all modules have is a consistent state of the node, called a [PointInTime]. A module that has moved to
// another node gets no more files.
//
// A generation follows the generations that held the same data before it. The data dir records them in a [ModuleState] for each module.
// Generations that are not linked in this way hold different data, even if their node has the same name. A restore does not choose
// between them, and retention never deletes one because of the other. A restore into another data dir makes no such link, unless the
// operator says that the original is gone.
//
// A generation replaces the generations that it follows, so no clock decides which is the newest. Times show only whether a generation
// continued after its successor, as happens if a data dir is copied and the original keeps running. A restore then lists both. A node whose
// clock was set back adds ahead.json to the generations that end in the future, so that they are not mistaken for such an original.
//
// # Restoring
//
//  1. [OpenCatalog] lists the generations below an address (catalog.go).
//  2. [Catalog.Histories] groups them into one [History] for each node's data (history.go).
//  3. [History.FindRestorePoint] chooses the generation and the instant for a time (point_in_time_restore.go).
//  4. [RestorePoint.Fetch] downloads and checks the databases (download.go, damaged_files.go).
//
// A restore reads from ADDRESS, ADDRESS/NODE or ADDRESS/NODE/GENERATION. A generation's address includes the earlier generations of the
// same data, but not the later ones, so a script should name the node. All modules return to the last instant that they all have, up to the
// requested time. A module that was on another node at that time is left out.
//
// Every file has a checksum, and the restored databases are checked in full. If a file is damaged, the restore uses other files that lead
// to the same instant, if there are any.
//
// [ExpiredGenerations] decides which generations the writer's retention may delete.
package archive
