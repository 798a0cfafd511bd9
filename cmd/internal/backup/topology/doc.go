// Package topology is what every kind of backup records beside the databases: which modules the data dir had, which have moved, and where
// the other nodes were. A restore puts that back, so that the node can start with its old flags.
//
// # Files
//
// A Record is the field "topology" of a backup's manifest.json, and of generation.json and moves.TIME.json in a continuous backup.
// Backups of release 0.3 and earlier lack it.
//
// MODULE.restored in the data dir is an Origin. It is there from a restore until the node has started with the module, or has left the
// module to another node.
package topology
