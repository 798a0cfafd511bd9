// Package broker connects a program's events to message brokers and webhooks. An outlet sends the events of public topics to a broker.
// An inlet receives a broker's messages and publishes them as events of a module. Operators define both in the configuration, as
// docs/brokers.md shows.
//
// The package is for authors of programs. A program lists the kinds of broker that it can use, so that only their client libraries are
// linked:
//
//	cmd.Program{Modules: all, Brokers: []broker.Kind{kafka.Kind(), webhook.Kind()}}
//
// The subpackages kafka, rabbitmq, eventbridge and webhook each provide a [Kind].
//
// The built-in kinds use their brokers' client libraries directly, at the cost of more code in holon. Watermill's packages send one message
// after the other, and do not report which message failed. For the same reason, [Watermill] publishes each event with a separate call.
//
// # Failures
//
// A fault in the setup never parks an event as a dead letter, because the next event with the same event key would overtake the parked
// event. So events wait if a topic is missing, if no RabbitMQ queue accepts a message, or if a webhook responds with a 5xx status. The cost
// is that an event which always gets such a response blocks its event key until an operator drops the event.
//
// # Adding a kind of broker
//
// [Watermill] makes a Kind from any watermill Publisher or Subscriber. To write a Kind from scratch, define a struct of settings for
// each direction that the broker supports:
//
//   - A [Target] opens a [Sender], which sends an outlet's [Event] values.
//   - A [Source] opens a [Receiver], which passes each [Message] of an inlet to a [Sink].
//   - A [Hook] opens a [Verifier], which checks the HTTP requests that bring an inlet's messages.
//
// The kernel stores events and messages, retries after failures and drops duplicates, so a Kind needs none of that. [Secret] and [TLS]
// read credentials and certificates in the same way as the built-in kinds.
package broker
