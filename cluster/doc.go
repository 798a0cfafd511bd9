// Package cluster tracks the members of a holon cluster: which nodes run, where they can be reached, which modules they offer and in
// what state. It also tracks the home of each module, which is the node that has the module's data on its disk. The package learns all
// this by gossip (hashicorp/memberlist), and provides it as immutable views and as go-kit instancers. A view is only a hint, because
// gossip may be out of date. The package carries no calls, and knows modules only by name.
//
// The package is holon's machinery. Module authors do not need it.
//
// # Membership
//
// Gossip only suggests where a node is. The proof is the handshake of a connection, which names the node and its boot, the id of one
// run of the process. Every change of the membership creates a new [View].
//
// A node lists its modules in its gossip metadata, which has space for 20 to 60 modules. Further modules follow in separate messages
// (pages.go), which may arrive some seconds later. A module that leaves a running node keeps its entry, so that the other modules keep
// their positions.
//
// A node tries to join in the background for as long as it runs (joiner.go). docs/reference/membership.md has the intervals, and says what
// each [State] means to callers.
//
// Gossip does not reveal which machine a node is on. A node that other machines can reach therefore probes each peer that advertises a
// loopback address, and admits the peer only if that very process responds (loopback.go).
//
// A node drains as soon as it gets the signal to stop. Before it closes its port, it sends a go-away to the connected nodes and waits
// for their acknowledgements (see package wire). It leaves the gossip only after its databases are closed, so that the next home can
// open them.
//
// # Homes
//
// A module on SQLite has one home, and its database there is called the store. Other nodes call the module only at its home, even if
// another node offers the module too. A node claims the homes of its modules after it has joined and before it serves. If two nodes
// claim the same home, the older claim wins and the other node exits. home.go has the exact order.
//
// The start waits for the homes, because no later step could serve without them. The cost is that a start takes up to 15 s longer if
// the previous home hangs. The admin port is open by then, and reports the wait. A node with seeds and a new store also waits until a
// peer responds, unless [Params.StartAlone] is set. With that setting, a node that has lost its disk starts with empty data if no peer
// responds.
//
// Claims are signed, because other nodes forward them. Beyond one machine, a claim counts only if the signer's certificate names the
// module. Otherwise any node could forge a claim, and the real home would yield and exit. A claim includes the signer's intermediate
// authorities. If it is too large for a packet, as with a certificate for about 20 modules or more, the node sends it to each member
// over a connection. Nodes with a cluster secret do not sign claims, because every member could forge any signature.
//
// A home that does not respond may be gone, or only suspended. The node that replaces the home first notifies all nodes, and then
// probes the old home once more. A home that resumes contacts its peers before it serves a request. So one of the two nodes always
// finds the other (claimer.go, duplicatenodedetector.go). The cost is that a start takes 2 s longer if the old address stays silent, as
// that of a deleted pod may. An address that refuses connections causes no delay.
//
// A store calls [Cluster.CheckHome] before it begins a transaction, and again before it returns the result of a transaction or a read.
// The check only reads the clock, unless the process has stalled (takeoverdetector.go).
//
// # Which data a home must have
//
// The cluster remembers the store of each home, and refuses a claim in two cases:
//
//   - The claim has the id of another store. To the module's users, all their data would seem to be gone.
//   - The store is an old copy. A store gets a new mark at each start and when it is closed, and the cluster remembers the last mark. A
//     copy that was made earlier lacks that mark.
//
// A store that was restored from a backup gets a higher epoch, so that it wins against the store that the cluster remembers. If no peer
// has responded by then, its marks say that it is provisional. A home that has been running since before the restore then publishes a
// still higher epoch, and the restored node exits.
//
// # Moving a home
//
// In a move, the source node releases the home and keeps running (servedmodules.go). It writes a last mark into the store, a new mark
// for each attempt, and publishes the home with that mark. The node that has the store with this mark becomes the home at once, because
// a released home does not compete, and the source has made sure that only one node gets the store. The mark has the same suffix as
// that of a closed store, so nodes whose release cannot move modules accept it too. If the source dies before it has published the
// mark, the target claims the home as after any crash.
//
// The target then exchanges its state with every node directly, and each node creates a new view at once. Calls thus find the new home
// without a round of gossip. The cost is one connection to each node for each move. The target waits at most 100 ms for a node that
// does not respond.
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
//     The joiner also pings the seeds, to find one that has restarted (seedwatch.go).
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
// Modules that do not fit into the metadata are sent in packet-sized lists (pages), in the message below.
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
