// Package consumer runs the handlers of a module's subscribers, and commits their changes exactly once for each event. Modules do not
// use it directly.
//
// A [Consumer] runs a watermill router with one subscriberHandler (handler.go) for each subscriber. The subscriberHandler decodes a
// message, finds the topic's handler, and passes it to the effectWriter (writer.go). An effect is one call of a handler in a
// transaction. The same transaction writes a receipt, which records the event as handled.
//
// # Transactions
//
// Each handler has its own transaction (separate.go). On PostgreSQL up to eight run at once, and the server detects their conflicts. If
// most of them conflict, they run one at a time for a while. The cost is that one node does all of a subscriber's work.
//
// If the module declares SharedCommits, events that arrive together share one transaction (batch.go). So do the receipts of any module's
// jobs. If a handler fails, the batch is rolled back and its handlers run again one by one.
//
// The next events of a key can arrive as successors of a message (model.Successors). They run at the end of that message's batch, and never
// alone. If there is no batch, or it is rolled back or has no time for them, the relay sends them again.
//
// # Handlers that hang
//
// A handler's context ends after delivery.timeout. The consumer cannot abandon a handler that ignores its context: Go cannot end the
// goroutine, and the handler holds the module's connection, so it would write into another transaction. The consumer logs the event
// instead, and does not run it again while the handler is stuck. The cost is that such a handler blocks a module on SQLite until the node
// restarts.
//
// # Jobs
//
// An event with a prepare function (delivery.OnPrepared) or with middleware (middleware.go) is handled as a job, in a background goroutine
// that can outlive the delivery. Package jobs decides when that job runs, and jobWork (work.go) is the code that it then runs.
package consumer
