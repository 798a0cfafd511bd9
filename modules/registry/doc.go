// Package registry is the contract of the registry module, which lists the services of a cluster, their instances, and the health of
// those. It is for authors whose code reads the registry or registers instances.
//
// The registry finds modules through gossip. An external service, which is any service that is not a holon module, registers its
// instances itself. Each such instance holds a lease, which it renews with heartbeats. The registry stores nothing on disk: after a
// restart, the instances register again.
//
// [Service] is the interface for callers, and [Follower] uses it to keep a local copy of all instances. The types in replication.go
// are what registry nodes send to each other.
//
// docs/reference/registry.md has the rules for owners, readers, restarts and failing instances. After a registry node has started alone, a
// Follower sends back the leases whose TTL is longer than ChangesReply.Hears.
package registry
