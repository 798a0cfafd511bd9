// Package broker connects a program's events to message brokers and webhooks. An outlet sends the events of public topics to a broker.
// An inlet receives a broker's messages and publishes them as events of a module. Operators define both in the configuration, as
// docs/brokers.md shows.
//
// The package is for authors of programs. A program lists the kinds of broker that it can use, so that only their client libraries are
// linked:
//
//	cmd.Program{Modules: all, Brokers: []broker.Kind{kafka.Kind(), webhook.Kind()}}
//
// The subpackages kafka, rabbitmq, eventbridge and webhook each provide a [Kind]. "holon config reference" prints their settings.
//
// docs/reference/outlets-and-inlets.md has the rules for events, messages, failures and rate limits.
//
// # Adding a kind of broker
//
// [Watermill] makes a Kind from any watermill Publisher or Subscriber. To write a Kind from scratch, define a struct of settings for
// each direction that the broker supports:
//
//   - A [Target] opens a [Sender], which sends an outlet's [Event] values.
//   - A [Source] opens a [Receiver], which passes each [Message] of an inlet to a [Sink].
//   - A [Hook] opens a [Verifier], which checks the HTTP requests that bring an inlet's messages. It may also be a [Responder].
//
// A Sender reports the outcome of each event with [Results]. [Env] holds what a Kind gets from the node. The kernel stores events and
// messages, retries after failures and drops duplicates, so a Kind needs none of that. [Secret] and [TLS] read credentials and certificates
// in the same way as the built-in kinds.
package broker
