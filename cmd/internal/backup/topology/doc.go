// Package topology defines the snapshot of the cluster that every backup stores beside the databases. It lists the data dir's modules,
// their moves, and the addresses of the other nodes. A restore writes the snapshot back, so that the node can start with its old flags.
//
// A [Snapshot] is stored in the field "topology" of an on-demand backup's manifest.json, and of a continuous backup's generation.json
// and moves.TIME.json. Backups of release 0.3 and earlier do not have it.
//
// A [RestoreOrigin] is stored in the file MODULE.restored in the data dir. A restore creates that file. The node removes it when it has
// started with the module, or has found that the module belongs to another node.
//
// A restored store replaces only the data of the node that was backed up, unless the operator names the module with --only. The reason is
// that the backup may be from before a move, so another node may have newer data. The cost is that a restored node that reaches no peer
// waits up to 15 s for one (package node/homecheck). If the newer data turns up after that, the writes that the restored node has accepted
// meanwhile are lost.
package topology
