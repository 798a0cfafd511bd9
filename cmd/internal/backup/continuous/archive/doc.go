// Package archive is the layout of a continuous backup, and reads one. Package continuous writes it.
//
//	ADDRESS/NODE/GENERATION/generation.json   what the generation holds, and which ones it follows
//	ADDRESS/NODE/GENERATION/MODULE/           a replica of Litestream
//	ADDRESS/NODE/GENERATION/left.MODULE.json  the module has moved to another node
//	ADDRESS/NODE/GENERATION/moves.TIME.json   the node's move records and topology, when the records have changed since generation.json
//	ADDRESS/NODE/GENERATION/ahead.json        the clock was set back after the generation's last round
//
// No file is ever overwritten. generation.json is written when the generation can be restored, and has caught up with the one before.
//
// A generation has a fixed set of modules. Transaction 1 has all pages. Each later round writes one LTX file for every module,
// with the same transaction id and time, and begins when the round before is complete. So a transaction that all modules have
// is one instant of the node. A module that has left gets no more files.
//
// A generation follows those that had its data before. The data dir remembers them in a Note for each module. A generation that
// follows none has other data, even if its node has the same name: a restore does not choose between the two, and neither deletes
// the other.
package archive
