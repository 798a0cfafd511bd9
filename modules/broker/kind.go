package broker

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
)

// The built-in kinds use their brokers' client libraries directly, at the cost of more code in holon. Watermill's packages send one message
// after the other, and do not report which message failed. For the same reason, [Watermill] publishes each event with a separate call.

// Kind describes one kind of broker, such as Kafka. A program lists its kinds in cmd.Program.Brokers.
//
// Each function in a Kind returns a pointer to a new struct of default settings, tagged as package configs describes. Leave a function
// nil if the broker cannot be used in that way.
//
// The settings struct may have a method Validate() error. Validate must not read files or require secrets, because it also runs on
// nodes that never use the broker.
type Kind struct {
	// Name identifies the kind of broker in the configuration, such as "kafka". It is the key under which the broker's settings
	// appear.
	Name string
	// Target returns the default settings for sending events to this kind of broker.
	Target func() Target
	// Source returns the default settings for fetching messages from this kind of broker. Hook returns the default settings for
	// receiving its messages as HTTP requests. Set at most one of the two.
	Source func() Source
	Hook   func() Hook
}

// Env holds the values that a node provides to the client of a broker.
type Env struct {
	// Name is the name of this broker connection in the configuration. Program and Node are the names of the binary and of the node.
	// Use all three to identify the connection in the broker's list of clients.
	Name, Program, Node string
	Log                 *slog.Logger
	// Roots holds the certificate authorities that the node trusts. If Roots is nil, the node trusts the system's authorities.
	Roots *x509.CertPool
	// Positions stores how far each partition has been read. It is nil for a client that only sends.
	Positions Positions
}

// Positions stores how far each partition has been read. It is for brokers that can deliver old messages again, such as Kafka.
//
// The offsets are kept in the module's database, so a restore from a backup sets them back together with the data. Two configured
// sources must not use the same partition name.
type Positions interface {
	// Save records that the messages below the given offsets have been stored. The keys of offsets are partition names.
	//
	// Set beginning to record where reading starts instead. The messages below the offsets then count as skipped, and a partition that
	// already has a saved offset is left unchanged.
	Save(ctx context.Context, offsets map[string]int64, beginning bool) error
	// Floor returns the lowest offset from which the partition can be read again without processing a message twice. Messages below
	// that offset were skipped, or are too old to be recognised as duplicates.
	//
	// at is the time when reading reached that offset. at is zero if no such offset is recorded for the partition.
	Floor(ctx context.Context, partition string) (offset int64, at time.Time, err error)
}

// Target holds the settings of a destination for events, such as a broker's address and topic.
type Target interface {
	// String describes the destination for operators. It must not contain secrets.
	String() string
	// Open reads secrets and certificates, and returns a Sender. Open must not use the network, because a node has to be able to start
	// while its broker is down.
	//
	// Open is called at each start of a module whose events go to this destination. An error makes the module's start fail.
	Open(Env) (Sender, error)
}

// Sender sends events to a broker. It connects on first use, and again after a failure.
type Sender interface {
	// Send sends a batch of events. It returns when the broker has confirmed or rejected each event, and at the latest when ctx ends.
	// Send is called concurrently, but two events with the same key are never in flight at once.
	//
	// Return nil if the broker has confirmed all events. Use [Results] to report a separate result for each event. The kind of error
	// decides what happens next:
	//   - events.Refused means that the event is at fault. It is retried, and becomes a dead letter after the last attempt.
	//   - events.Permanent also blames the event, which becomes a dead letter at once.
	//   - Any other error means that the broker is at fault. The events wait, and no attempt is counted.
	//   - events.Throttled and events.RetryAfter also blame the broker, and slow down the sending.
	Send(ctx context.Context, batch []Event) error
	// Close closes the connections and waits for their goroutines to exit.
	Close() error
}

// Results combines the results of a batch into the error that [Sender.Send] returns. errs has one entry for each event, in the order
// of the batch, and the entry is nil if the event was confirmed. Results returns nil if all entries are nil.
func Results(errs []error) error {
	if slices.ContainsFunc(errs, func(err error) bool { return err != nil }) {
		return &model.PartialError{Errs: errs}
	}
	return nil
}

// Source holds the settings for fetching messages from a broker, such as the broker's address and queue.
type Source interface {
	// String describes the source for operators. It must not contain secrets.
	String() string
	// Open reads secrets and certificates, and returns a Receiver. It must not use the network. An error makes the module's start
	// fail.
	Open(Env) (Receiver, error)
}

// Receiver reads messages from a broker.
type Receiver interface {
	// Receive connects to the broker and passes its messages to the sink in order, until ctx ends or the connection fails. Receive
	// must stop all its goroutines before it returns. After an error holon calls Receive again, with a growing delay.
	Receive(ctx context.Context, sink Sink) error
	// Shared reports whether all replicas of a module may receive at the same time. Return true only if the broker sends all messages
	// with the same key to the same replica. If Shared is false, only one replica receives.
	Shared() bool
}

// Sink stores the messages that a [Receiver] has read from a broker. holon provides the implementation.
type Sink interface {
	// Connected notifies holon that the receiver is now connected to the broker.
	Connected()
	// Store returns nil when the whole batch is on disk. Acknowledge messages to the broker only after that. Duplicates and invalid
	// messages cause no error, so acknowledge them too.
	//
	// Store blocks while the module cannot store anything, and fails only when ctx ends. Batches of several hundred messages are the
	// fastest.
	Store(ctx context.Context, batch []Message) error
}

// Hook holds the settings for receiving messages as webhooks, which arrive by POST /hooks/NAME.
type Hook interface {
	// String names the signature scheme for operators. It must not contain secrets.
	String() string
	// Open reads the secrets and returns a Verifier. It is called on the nodes of the receiving module, so gateways do not need the
	// secrets. An error makes the module's start fail.
	Open(Env) (Verifier, error)
}

// Verifier authenticates a webhook request and returns the message in it. header also has the request's URL, under [URLHeader].
//
// If the request is not authentic, return an error. The sender gets the error's text with status 401.
//
// If the request is authentic but has no message, such as a ping or a challenge, return [ErrIgnore]. The request then succeeds, and
// nothing is stored.
//
// If the request cannot be checked at the moment, return a status.Error with the code Unavailable. The sender then gets status 503,
// and only operators see the error.
type Verifier func(header http.Header, body []byte) (Message, error)

// URLHeader is the header in which a [Verifier] gets the URL that the sender has requested, with its query. holon sets this header, and
// discards a sender's header of the same name. The value is empty if the gateway is of a release that does not pass the URL on.
//
// Behind one of gateway.trusted_proxies, the URL follows X-Forwarded-Proto, X-Forwarded-Host and X-Forwarded-Prefix. The sender chooses
// the host, so use the URL only to check a signature that covers it.
const URLHeader = "X-Holon-Url"

// Responder is an optional interface of a [Hook], for senders that need a particular response. A successful request to a Responder gets
// status 200 instead of 202.
type Responder interface {
	// Respond returns the response to a request that the Verifier has accepted. It is called after the message has been stored or
	// ignored, also for a duplicate, and may be called concurrently. An empty contentType means plain text.
	Respond(header http.Header, body []byte) (contentType string, response []byte)
}
