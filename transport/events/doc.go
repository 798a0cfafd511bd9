// Package events delivers events from the module that committed them to their subscribers, with retries and dead letters. Begin with
// [Outbox.Announce] to send an event, [Subscribe] and [On] to handle one, and [Watch] and [Feed] to hear it on every instance.
// docs/recipes.md shows them in use, and docs/reference.md lists the names that an author needs. The other names are the kernel's.
//
// Events travel as watermill messages. The package knows no module and no database: [Store] is what it needs of a database, and [Publisher]
// what it needs to reach a subscriber.
//
// # The life of an event
//
// A module calls [Outbox.Announce] inside the transaction that makes a fact true. The fact becomes a row of the module's event log, and
// one delivery for each subscriber of its topic. After the commit, the outbox's relay publishes the deliveries. The subscriber's [Consumer]
// runs the handler in one transaction with a receipt in its inbox, so a delivery that comes again does nothing. The relay then records
// the result: done, to be retried, or parked as a dead letter. docs/design/events.md names the function of each step.
//
// A module that only wants to know of events, on every instance and without storage, uses [Watch], and a [Feed] for its streams.
//
// # Order
//
// A subscriber gets the events of one key one after the other, in the order they were committed, whatever their topics.
// An event that is retried holds back only its own key. After a parked event, its key goes on.
//
// # When a subscriber is unavailable
//
// When a subscriber can take no events, because its disk is full or its module does not run, the relay pauses its deliveries and counts no
// attempt. It sends a few events from time to time until one is taken. [Admin.Lines] lists such pauses with their reasons. If the
// subscriber takes other events, only the event that it could not take is postponed.
//
// # Outlets
//
// An outlet is a subscriber outside the program, named in [OutboxParams]. Its deliveries never make a module refuse writes: beyond the
// outlet's own limit, the oldest are dropped, and a replay brings them back.
//
// # Restarts
//
// An [Outbox] and an [Consumer] belong to one run of a module, and the next run makes new ones. [Local], [Direct], [Clock] and [Metrics]
// belong to the node. To replace an intake, stop it, start the new one, and call [Admin.Wake].
//
// # Releases
//
// Nodes of several releases work together while a cluster is upgraded. If the subscriber's node does not know an event's topic or schema,
// the event waits until that node is upgraded (handle.go). If the publisher's node does not know a subscriber yet, it delivers the
// missed events after its own upgrade (catchup.go). batch.go has the formats in which events travel between nodes.
//
// # The envelope
//
// A message's payload is the event as JSON. Its metadata are CloudEvents 1.0 attributes: id (UUIDv7), source, type (the
// topic), subject (the key), time, specversion, datacontenttype, traceparent; and as extensions keyversion (the key's
// version), schemaversion, cause (the id of the event whose handling announced this one), timerid, replayid and release (of the
// publisher).
package events
