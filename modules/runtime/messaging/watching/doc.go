// Package watching delivers committed events to every running instance of the modules that watch them. It stores nothing. It is part of
// holon's machinery; module authors use modules.Watch.
//
// A node has one [Hub], with an eventFanout (route.go) for each pair of a publishing module and a watcher. After a commit, the
// eventFanout puts the event into one queue (queue.go) for each instance of the watcher. A [Receiver] reads the queue of the instance
// in this process, and calls the module's watchers. An instanceSender (link.go) reads the queue of an instance on another node, and
// sends batches to the Receiver there.
//
// Every node knows from the program's declarations who watches which topic, and from gossip which instances run. If a module's routes
// watch a topic, each gateway counts as an instance. A topic without watchers costs nothing.
//
// # Lost events
//
// Publishing never waits for a watcher. A full queue drops the oldest events of the tenant that has the most (backlog.go), and the instance
// is notified through delivery.Missed, for each tenant that has lost events (loss.go).
//
// An instanceSender sends one JSON batch at a time, over the connection that calls use, and retries only a batch that has certainly
// not arrived. After a drop, the next batch reports the loss, even if that batch is empty. A stopping module has one second to send its
// queued events.
//
// # Why the committing node sends
//
// If watchers read the event log instead, every watching node would need the publisher's database, and on PostgreSQL event ids are not in
// the order of commits. Long polls would count as calls in flight, and would delay a drain. Sending from the committing node needs no
// storage, and adds nothing to gossip.
//
// The cost is that a node sends each watched event once for each instance, and that a crash loses the queued events without notice. Events
// from different replicas can also overtake each other.
//
// # Releases and certificates
//
// When a connection opens, a node lists its watchers among its RPC methods. A node of another release that lacks a watcher gets no batches
// for it.
//
// Batches go only to a node whose certificate names the watching module, or the gateway for routes. That node accepts only the events of
// modules that the sender's certificate names.
package watching
