// Package outlets sends a module's events to the brokers that the configuration names.
//
// Each outlet is a subscriber of the module's outbox, so the relay keeps the order of events, and retries and parks them. The relay calls
// [Publisher], which selects the outlet. The outlet (outlet.go) converts the messages to CloudEvents and passes them to a broker.Sender.
//
// The subscriber's name is outlet.NAME, in each module that has one of the outlet's topics. The senders open and close with the module.
// Package transport/runtime/delivery/relay explains the backlog, the send rate, and replicas that lack an outlet.
//
// # Why the relay sends
//
// An outlet is not an event handler that publishes to a broker, because a handler runs in a transaction, where nothing may wait for the
// network. The cost is that each node of a publishing module needs the broker's credentials, and must be able to reach the broker.
//
// # Where an outlet begins
//
// An outlet has no database of its own. So the publishing module's log records, for each topic, since when the outlet has listened
// (eventlog.Log.Rejoin). The search for missing deliveries also keeps its progress for each topic, so that a replica which lacks a topic
// cannot mark that topic's events as complete.
package outlets
