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
// A stopping module ends with a batch that confirms its stop. If an instance of the publisher is gone without that, as after a crash, the
// watcher is notified too, unless its own node reads the publisher's log (departures.go).
//
// # Replicas
//
// On PostgreSQL, a module's replicas need not have joined each other. So each node that runs the module also polls its event log
// (follower.go), and passes the events of the other replicas to its eventFanouts. They reach the instance on that node, and the instances
// on the nodes of its cluster that do not run the module. A node that falls too far behind the log reports a loss to these.
//
// No node decides which events an instance lacks, because that changes while nodes join, leave and crash. An instance takes the first copy
// of each event, and drops the others (repeats.go). That is usually the copy from the committing node, which does not wait for a poll.
//
// The cost is that each replica reads every watched event of the others, and that a node without the publisher gets a copy from each
// replica. Events from different replicas can also overtake each other.
//
// # Releases and certificates
//
// When a connection opens, a node lists its watchers among its RPC methods. A node of another release that lacks a watcher gets no batches
// for it.
//
// Batches go only to a node whose certificate names the watching module, or the gateway for routes. That node accepts only the events of
// modules that the sender's certificate names.
package watching
