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
// # Who owns a lease
//
// Only admins and API keys with the scope registry:NAME may register instances. An instance belongs to the owner of the API key that
// registered it. Other owners get 403 "anothers_instance" until the lease has ended. An admin may renew or replace the instance, which
// then keeps its owner. The lease ends within 10 s if the API key that renewed it last is revoked or expires, or if the owner's account
// is deleted.
//
// A lease beyond registry.max_leases, or beyond one owner's share, gets 503 "too_many_leases". An address that is a port of holon itself
// gets 422 "own_port". If a host name resolves to such a port later, neither checks nor requests go there.
//
// # Mass expiry
//
// If more than half of an owner's leases fall silent at once, the network has probably failed. The registry then keeps the silent leases
// in the state "overdue" until they are renewed, and the log and "holon describe" say so. This needs at least registry.guard_min silent
// leases. Fewer are enough while most leases of the other owners are silent too.
//
// # Leases need no quorum
//
// Each registry node has its own table of leases, and the nodes send each other their changes. They need neither a quorum nor a disk,
// because running instances renew their leases, so a lost table fills again by itself. The cost is that the two sides of a network
// partition each know only their own leases.
//
// Any registry node accepts a lease, and tells the other nodes within a second. A node that starts loads all leases from the others.
//
// A registry node that starts alone reports for how long it has been receiving renewals (ChangesReply.Hears). A Follower, such as a
// gateway's, keeps the leases with a longer TTL and sends them back to that node. The cost is that an instance that died in the meantime
// stays in routes and lists, without health checks, until its lease would have expired.
//
// The registry takes leases back only in its first 30 s, because a gateway that comes later was cut off and may know deleted leases. A
// returned lease lasts for its TTL from the registry's start, and further starts do not extend it. It keeps its last health and has no
// owner, so DELETE ends it, but a revoked API key does not. Its heartbeat gets 404, which makes the instance register again.
//
// For 30 s after such a start, Prometheus gets 503 and thus keeps its targets. If no gateway returns a lease, as when one node runs
// everything, the lease is missing after that time until its next renewal.
//
// # Failing instances
//
// Gateways use an instance that fails its health check as a last resort, instead of never. The instance may work, and only the registry
// nodes may be unable to reach it. The cost is that when all instances have really failed, clients find out through their own requests.
//
// The registry nodes share the health checks among them. With the defaults of [Check], they find a failing instance after half a minute.
//
// # Who may read
//
// By default, everyone who can reach the gateway may read the registry. The cost is that the registry reveals the addresses of instances.
// With "registry.anonymous_read: false", the registry refuses ordinary users too, because anybody can create an account. Prometheus then
// needs an API key.
//
// A closed registry admits admins, and API keys with the scope module:registry or registry:NAME. An API key with a scope such as
// route:list-targets may use that route. Other users and API keys get 403, even with the scope *, and anonymous clients get 401. If only
// the registry's node has the setting, anonymous clients get 403, but so does Prometheus.
//
// Commands and the gateway's own routing do not depend on the setting. /health stays public: it shows the name, the version and the
// modules of the responding node, but no address and no other node. /openapi.json still lists the routes of the modules.
package registry
