// Package replication keeps the lease tables of all registry nodes equal. It is internal machinery.
//
// Five times a second, the [Replicator] takes the local changes and queues them in one peerSender for each other node. A node that
// is new, or was unreachable, is sent the whole table instead. A node that starts loads the whole table from another node,
// before its module serves.
//
// The package makes no decisions about leases, and guarantees only that the tables converge. If a record is lost, the lease's next
// heartbeat makes the receiver request it.
package replication
