// Package lease holds one registry node's table of leases: which instances of external services are registered, until when, and how
// healthy they are. It is internal machinery.
//
// The package has only state and rules. It opens no connection, starts no goroutine and writes no file. The owner of a [Table] calls
// Sweep about once a second, sends the results of TakeChanges to the other nodes, and passes what those nodes send to Merge and
// MergeHeartbeats.
//
// Table has the only lock and all exported operations: for clients in table.go, for other nodes in replication.go, and for expiry in
// sweep.go. Its state is in four parts. The store holds the entries, the ownerIndex counts them for each owner, the ownerExpirySuspenders decide
// when expiry is suspended, and the expiryHistory remembers leases that expired.
//
// # Replication
//
// Each node has one record for each key, which is a service and an id. Every write gets a registry.Stamp: the writer's name, and a
// count that is higher than any count known for the key. Of two records, the one with the greater stamp wins. With equal stamps, the
// later deadline wins. Results of health checks have a stamp of their own, which orders them within one registration. So the order,
// the number and the route of messages do not matter. Clocks of different nodes are never compared, because a record carries its
// remaining time and not its deadline.
//
// The winning record inherits the latest heartbeat of the losing one. An instance that has registered on both sides of a network
// partition therefore stays, whichever side wins. A node that sends a losing record is sent the winning one. Apart from that, a node
// forwards received records only in a full transfer (Fetch), and subtracts one second from their remaining time. That is more than the
// transfer takes, so two nodes that fetch from each other cannot keep a dead lease alive.
//
// Dropping a lease writes a tombstone, which is a record too. It is kept for as long as any node may have a copy of the lease.
//
// # The guard
//
// A lease that is not renewed expires. But if most heartbeats stop at the same time, the network has probably failed and not the
// instances, and a list that is a minute old is more useful than an empty one. The guard then holds (guard.go): expired leases stay
// and are shown as overdue, until the heartbeats return or an operator calls RemoveOverdue.
//
// # Owners
//
// A lease belongs to a user. Only that user or an admin may renew, replace or drop it. No owner can fill the whole table (owner.go),
// and each owner has a separate guard, so that one owner's leases do not affect those of others.
package lease
