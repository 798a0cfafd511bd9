// Package relay delivers the events of one module's log to their subscribers. It is holon's machinery; delivery.Outbox owns one [Relay].
//
// A Relay has one subscriberRelay for each subscriber (subscriber.go). That is a loop which moves deliveries through these parts, in order:
//
//   - The reader (reader.go) brings open deliveries from the log into the queue: cursorReader on SQLite, pollReader (poll.go) on
//     PostgreSQL.
//   - The queue (queue.go) keeps the deliveries of each key in order. A sendGroup (sendgroup.go) backs off while the subscriber accepts
//     none of its deliveries (availability.go).
//   - The sender (sender.go) publishes a batch and interprets the response.
//   - The resultRecorder (results.go) finishes a delivery, or retries or parks it as jobs.Decide says. The resultWriter saves that in
//     the log.
//
// The destination (destination.go) adapts the loop to the kind of subscriber: defaultDestination, jobDestination, or outlet (outlet.go).
// The coordinator (coordinator.go) decides which part of the log this node delivers: singleNodeCoordinator on SQLite, leaseCoordinator on
// PostgreSQL.
//
// # Queues in memory
//
// The relay keeps a queue in memory for each event key, and does not query the database for due deliveries. Such queries would need an
// index by event key and another by time, and updating both would cost more than the delivery itself. Only the first delivery of each
// queue is in flight, which keeps the order. A retry is sent alone, so that it delays no other event.
//
// The message of a first attempt also carries the next events of its key (model.Successors). The response says how many of them were
// committed with it, and only those leave the queue. So retries, parking and reloads deal only with the first delivery of a key.
//
// The cost is that up to 65,536 open deliveries of each subscriber are in memory. Further deliveries wait in the log until there is space,
// even if their own event key is not blocked. After a start, the relay has to read all open deliveries.
//
// On SQLite, the storage passes new deliveries to [Relay.OnCommit] in the order of commits, because reading them back would cost as much as
// inserting them. The cost is that this callback delays the responses to later writes, and must never block. The cursorReader reads the log
// only after a start, after the queue was full, and for a periodic check.
//
// # Retries of parked events
//
// A parked delivery frees its key, so later events can overtake it. An operator's retry refuses such a delivery (overtaking.go). Any other
// goes back before the later deliveries of its key. One of these may be on its way at that moment, so the retry leaves a reason in the
// delivery, for which the sender checks once more: in the log, in the unsaved results, and in the subscriber's receipts and claims.
//
// # Several nodes on PostgreSQL
//
// Several nodes publish into one log, so the relay reads the deliveries from the table, and a commit only wakes this node's relay.
//
// One node delivers all events to a subscriber, because two nodes would change the same rows and roll back each other's batches. Every
// second, each node renews a lease of 3 seconds in the table relays, whose name says which subscribers the node knows and reaches
// (leases.go). Among the nodes that can deliver the most of a subscriber's events, a hash picks one. If that node does not run the
// subscriber's module, another hash picks the instance that gets the batches. Jobs are the exception: they are divided among all those
// nodes, by 64 shards of their event keys.
//
// Each node can tell an operator why a delivery waits, from the leases and the log (reasons.go).
//
// Correctness does not depend on the leases. If two nodes deliver for a moment, each sends the events of an event key in order, and the
// inbox drops the duplicates.
//
// Delivery ids are not committed in ascending order, so each poll reads all ids above a floor (see pollReader). One statement returns up to
// 1,024 deliveries with their events, and omits those that are in memory already. One more statement deletes a batch of finished
// deliveries. A restore or an operator's command resets the floor, and each poll checks for both in its own snapshot. Every 30 seconds the
// reader also starts from the beginning, to find rows that were changed with SQL.
//
// Polls are 20 ms apart under load, and slow down when they find nothing. An idle node reads only the last delivery id, twice a second and
// for all subscribers at once.
//
// This design has these costs:
//
//   - One instance handles all of a subscriber's events, and limits their speed. A handler that hangs there delays them all. If it runs on
//     another node than the relay, events with a new topic or schema wait until a rolling upgrade has reached it.
//   - In an idle cluster, an event that another node publishes waits up to half a second.
//   - A node that no longer reaches a subscriber gets a new lease, and the subscriber's events wait about two seconds for another node.
//   - The size of the backlog is known only from the last count, which is usually made every 5 seconds.
//
// # Jobs
//
// For a subscriber with jobs, the relay sends each event alone, and the topics take turns. A jobs.Balancer gives each instance of
// the subscriber's module as many jobs as the instance runs at once, and the sender polls that same instance for the results. The
// balancer pauses an instance that cannot accept jobs, and uses the other instances.
//
// Each relay does this regardless of other relays, so that relays need no agreement and none waits for another. An instance that other
// relays have filled responds that the job is queued, and the relay then offers the job to another instance. The job moves only if it can
// start there at once, and otherwise keeps its place. The cost is that, with a backlog, each instance has queued jobs from every relay, and
// each of these jobs is polled every 4 seconds.
//
// # Tenants
//
// Each tenant has a subqueue (subqueue.go) in each sendGroup. The subqueue with the fewest deliveries in flight sends next. A batch may
// have several tenants, and the responses are judged for each: postponed deliveries pause their subqueue, and only a failed call pauses
// the group. A module without tenants has one subqueue in each group, which never backs off by itself.
//
// Each tenant also has a share of the queue's memory (shares.go). The reader leaves a tenant's further deliveries in the log, and goes on
// with those of the others. Later it reads that tenant alone, from where it has left off, so each key keeps its order. The log has no index
// of tenants, so the cost is that such a read passes the rows of the others.
//
// # Outlets
//
// An outlet is a subscriber outside the program, such as a broker (see modules/runtime/messaging/outlets). The relay treats it differently
// in three ways:
//
//   - Its backlog does not count towards delivery.max_backlog, because a broker's outage must not stop the application. The events wait in
//     the log, however many they are. The cost is that a long outage fills the disk, and only then does the module refuse writes.
//   - When the receiver refuses requests because of their rate, a throttle (throttle.go) spaces them.
//   - Sending pauses while the lease of any replica does not list the outlet, because that replica creates no deliveries for it. A node
//     creates the missing deliveries before it begins to deliver, and once a minute. On PostgreSQL, the cost is one final statement under a
//     lock of the table deliveries, for which publishing transactions wait.
//
// # Locks
//
// queue.mu guards a subscriber's queue, its queued deliveries, and the mutable fields of its reader and its destination. It is never held
// during a call of the store or of Publish. The locks of the resultWriter, of a model.OutageLogger and of Relay.sends may be taken while it
// is held, never the other way round. Publisher.Instances is also called while it is held.
package relay
