// Package cluster tracks the members of a holon cluster: which nodes run, where they can be reached, which modules they offer and in
// what state. It also tracks the home of each module, which is the node that has the module's data on its disk. The package learns all
// this by gossip (hashicorp/memberlist), and provides it as immutable views and as go-kit instancers. A view is only a hint, because
// gossip may be out of date. The package carries no calls, and knows modules only by name.
//
// The package is holon's machinery. Module authors do not need it.
//
// # Parts
//
// [Cluster] creates the parts below, starts their goroutines and forwards to them. Each part is in a file named after it. They share a
// nodeEnv (env.go), which holds the parameters, the log, the lifecycle, the signals that wake the goroutines, and the roster.
//
// Membership:
//
//   - gossip owns memberlist and the gossip port, and delegate handles memberlist's callbacks.
//   - roster holds the records of this node and its peers.
//   - joiner joins the seeds and lost peers, and peerContact (contact.go) records whether a peer has responded.
//   - clusterAdmission (admission.go) refuses nodes of other clusters.
//   - loopbackPeers (loopback.go) refuses nodes that cannot be reached.
//   - metadataAnnouncer (announcer.go) gossips this node's record when it changes.
//   - duplicateNodeDetector ensures that only one live process uses this node's name.
//   - viewPublisher turns the roster into a [View] for watchers and instancers.
//
// Homes:
//
//   - moduleLocationTable (locationtable.go) holds the known homes, and the pending requests to become a home (claims).
//   - moduleLocationGossip (locationgossip.go) signs, verifies and broadcasts both.
//   - moduleClaimer (claimer.go) makes this node the home of a module.
//   - servedModules tracks the homes that this node holds, until it releases, closes or loses them.
//   - takeoverDetector detects that another node has replaced one of those homes, especially after this process has stalled.
//
// stateFiles saves the cluster id, the peers and the homes for the next start.
//
// # Locks
//
// Each part guards its own fields with its own mutex. memberlist holds its locks while it calls the delegate, which therefore only
// copies data and sends signals. No code calls memberlist while it holds a mutex that the delegate takes.
//
// Locks are taken in this order: takeoverDetector.catchUpMu, servedModules.declareMu or stateFiles.mu, moduleLocationTable.mu,
// roster.mu. Apart from that, lifecycle.mu and instancer.mu are taken before viewFeed.mu. The holder of catchUpMu or declareMu may take
// any mutex that is not named here, as well as lifecycle.mu. Code that holds any other mutex takes no lock of another part, except to
// send a signal.
//
// # Wire format
//
// In the tables below, a number is the size of a big-endian field in bytes, and s is a string: one length byte, followed by that many
// bytes. A reader ignores bytes after the last field that it knows, so new fields can be appended. A message with a format other than
// 1 is refused. The error names the release or the node that wrote the message, so the fields up to the version or the sender must
// be the same in every format.
//
// A node's gossip name is node~boot, where boot is the UUIDv7 of one run of the process. Its metadata has less than 400 bytes:
//
//	1  format (1)
//	1  flags: bits 0-1 state (0 starting, 1 ready, 2 draining; for modules also 3 failing), bit 7 the node has claimed its name
//	s  cluster id, empty until the node has one
//	s  node address, host:port
//	s  version
//	1  number of modules, and for each: 4 hash of its name (FNV-1a), 1 major version, 1 state (plus 0x10 for a shared module)
//	1  number of modules that have their own version, and for each: 1 index in the list above, s version
//	4  number of the key with which to seal packets for the node, 0 if the node cannot open sealed packets
//	1  number of further keys that the node accepts, and 4 for each; omitted if there are none, and not counted in the 400 bytes
//
// Modules that do not fit into the metadata are sent in packet-sized lists (pages), in the message below. Older releases ignore
// these lists, and see only the modules in the metadata.
//
// The records of which node has each module's data (homes) are sent in memberlist's exchanges of the full state, and in broadcasts
// when they change:
//
//	1  format (1)
//	s  cluster id
//	s  gossip name of the sender
//	2  number of homes, and for each:
//	     1 flags (bit 0: a pending claim), s module, s store id, 8 settled (Unix microseconds), 4 epoch, 4 turn,
//	     s node, s boot, s address, 2 length of the remaining fields of this home, s mark
//	     if the home is signed: 2 length of the proof, the proof (trust.Proof)
//	     if the signer has intermediate authorities: 2 length of the chain, the chain
//	2  number of pages, omitted if there are none, and for each:
//	     s gossip name of the node, 1 page number, 4 revision,
//	     1 number of modules, and for each: 4 hash, 1 major version, 1 state, s version
//
// trust.PeerAuth authenticates connections and seals packets (see internal/gossipnet). A node that cannot open sealed packets
// receives unsealed ones, but only if it is on the same machine.
package cluster
