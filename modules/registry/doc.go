// Package registry is the contract of the registry module, which lists the services of a cluster, their instances, and the health of
// those. It is for authors whose code reads the registry or registers instances.
//
// The registry finds modules through gossip. An external service, which is any service that is not a holon module, registers its
// instances itself. Each such instance holds a lease, which it renews with heartbeats. The registry stores nothing on disk: after a
// restart, the instances register again.
//
// [Service] is the interface for callers, and [Follower] uses it to keep a local copy of all instances. The types in replication.go
// are holon's machinery: registry nodes send them to each other.
//
// # Leases need no quorum
//
// Each registry node has its own table of leases, and the nodes send each other their changes. They need neither a quorum nor a disk,
// because running instances renew their leases, so a lost table fills again by itself. The cost is that the two sides of a network
// partition each know only their own leases.
//
// A registry node that starts alone reports for how long it has been receiving renewals (ChangesReply.Hears). A Follower, such as a
// gateway's, keeps the leases with a longer TTL and sends them back to that node. The cost is that an instance that died in the meantime
// stays in routes and lists, without health checks, until its lease would have expired.
//
// # Failing instances
//
// Gateways use an instance that fails its health check as a last resort, instead of never. The instance may work, and only the registry
// nodes may be unable to reach it. The cost is that when all instances have really failed, clients find out through their own requests.
//
// # Who may read
//
// By default, everyone who can reach the gateway may read the registry. The cost is that the registry reveals the addresses of instances.
// With "registry.anonymous_read: false", the registry refuses ordinary users too, because anybody can create an account. Prometheus then
// needs an API key.
package registry
