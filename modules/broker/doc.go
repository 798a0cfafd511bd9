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
// The built-in kinds use their brokers' client libraries directly, at the cost of more code in holon. Watermill's packages send one message
// after the other, and do not report which message failed. For the same reason, [Watermill] publishes each event with a separate call.
//
// # Outgoing events
//
// An outlet runs on the nodes of the publishing modules. It sends the next event of an event key when the previous event is confirmed or
// parked. An event keeps its id in a repeat and in a replay. Besides the attributes that docs/brokers.md lists, an event has traceparent,
// cause, timerid and replayid where they apply.
//
// A waiting event stays on disk however old it gets, and takes about 1 KiB for an order. An outlet's max_backlog counts waiting and parked
// deliveries together.
//
// # Incoming messages
//
// An inlet first passes each message through its adapters; see [Adapter]. The data of the message then becomes the event's payload,
// unchanged. Decoding ignores unknown fields, and leaves missing fields zero. If the topic has no Key function, the event key is the first
// of these that the message has: the attribute partitionkey, the attribute subject, the broker's record key or routing key, and the
// message's id. If the topic has no Version function, the version is 0. Neither function is called for a message without data.
//
// A bad message is parked as it came, as text that no handler can decode. Its id does not count as received, so the sender may use the
// same id for the corrected message. A retry gives the message back to its inlet, with the adapters and settings of that moment. Retry it
// for all its subscribers at once: a retry for another subscriber counts as a duplicate only while the inlet remembers the message's id.
//
// # Failures
//
// A fault in the setup never parks an event as a dead letter, because the next event with the same event key would overtake the parked
// event. So events wait if a topic is missing, if no RabbitMQ queue accepts a message, or if a webhook responds with a 5xx status. The cost
// is that an event which always gets such a response blocks its event key until an operator drops the event.
//
// Many such events in a row look like an outage of the broker. The outlet then tries about 64 events every 10 seconds, until the broker
// confirms an event. With more than 32,768 deliveries that are stuck or wait behind stuck deliveries, all event keys may wait.
//
// # Rate limits
//
// After a 429, a Retry-After header or EventBridge's throttling, an outlet spaces its requests, and logs that it slows down. The outlet
// finds the allowed rate by trying, separately for each module and replica. Against a limit of 20 requests a second, it sends about 18 to
// 20 a second in the first minute, of which up to 5 % are refused. The outlet is back at full speed about a minute after the limit has
// gone, or after two minutes if it was at its lowest rate.
//
// The lowest rate is about one request a second. More requests are refused if the receiver's limit is lower than that, is counted by the
// minute, or is signalled by 503 without Retry-After. A receiver that accepts nothing is tried every 10 seconds, or at the time that it has
// requested.
//
// # Secret files
//
// A setting such as password_file names a file. Only the nodes that run the outlet or inlet read that file, and "holon config validate",
// which checks secrets and certificates without opening a connection. In contrast, every command reads the file that a variable with the
// suffix _FILE names, if the secret has no setting for a file.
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
