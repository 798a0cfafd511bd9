package broker

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"holon/transport/events"
)

// Kind is a kind of broker. Each function returns a pointer to a struct of settings with their defaults, tagged as package configs
// describes, and is nil if the broker cannot be used that way. The struct may have a method Validate() error, which every node calls: it
// must read no file and demand no secret.
type Kind struct {
	// Name is the key of the broker's settings in an outlet or an inlet, such as kafka.
	Name string
	// Target is for outlets.
	Target func() Target
	// Source is for inlets that fetch their messages, and Hook for those that get them by HTTP. A Kind has at most one of the two.
	Source func() Source
	Hook   func() Hook
}

// Env is what a node gives the client of a broker.
type Env struct {
	// Name is that of the outlet or inlet. Program and Node name the binary and the node, for a broker's list of clients.
	Name, Program, Node string
	Log                 *slog.Logger
	// Roots are the certificate authorities that the node trusts; nil means those of the system.
	Roots *x509.CertPool
	// Positions is nil for an outlet.
	Positions Positions
}

// Positions is for an inlet whose broker can deliver old messages again, such as Kafka. It keeps offsets in the module's database, so
// they go back with a restore. The name of a partition must differ between inlets.
type Positions interface {
	// Save notes that the messages below these offsets are stored. With beginning, they are skipped instead, and a partition that has a
	// position stays as it is.
	Save(ctx context.Context, offsets map[string]int64, beginning bool) error
	// Floor returns the offset below which the inlet has skipped the messages or may no longer recognise them, and when it had reached
	// that offset. The time is zero if there is no such offset.
	Floor(ctx context.Context, partition string) (offset int64, at time.Time, err error)
}

// Target is the settings of the place that an outlet sends to.
type Target interface {
	// String names the place for operators, without secrets.
	String() string
	// Open reads secrets and certificates, and does not use the network: a node must start while its broker is away. It is called at each
	// start of a module that has topics in the outlet. An error ends the start.
	Open(Env) (Sender, error)
}

// Sender sends events to a broker. It connects when it has to.
type Sender interface {
	// Send returns when the broker has confirmed or refused each event, and at the latest when ctx ends. It is called concurrently, but
	// never with two events of one key at a time.
	//
	// It returns nil if all were confirmed, and [Results] if it knows the result of each. An error made by events.Refused or
	// events.Hopeless blames the event. Any other error blames the broker: the events wait, and no attempt is counted. One made
	// by events.Throttled or events.RetryAfter also slows the outlet down.
	Send(ctx context.Context, batch []Event) error
	// Close ends the connections and waits for their goroutines.
	Close() error
}

// Results returns the error of a Send that knows the result of each event: errs has nil for each confirmed one.
func Results(errs []error) error {
	if slices.ContainsFunc(errs, func(err error) bool { return err != nil }) {
		return &events.PartialError{Errs: errs}
	}
	return nil
}

// Source is the settings of the place that an inlet reads.
type Source interface {
	// String names the place for operators, without secrets.
	String() string
	// Open reads secrets and certificates, and does not use the network. An error ends the start.
	Open(Env) (Receiver, error)
}

// Receiver reads messages from a broker.
type Receiver interface {
	// Receive connects and passes messages to the sink in their order, until ctx ends or the connection fails. It leaves no goroutine
	// behind. After an error it is called again, with growing pauses.
	Receive(ctx context.Context, sink Sink) error
	// Shared reports whether all replicas of a module may receive at once, because the broker gives each key to one of them. Otherwise
	// only one replica receives.
	Shared() bool
}

// Sink takes the messages of a Receiver.
type Sink interface {
	// Connected reports that the broker has accepted the receiver.
	Connected()
	// Store returns nil when all messages are on disk; only then may they be acknowledged. That includes repeats and bad messages. It
	// waits while the module can store nothing, and fails only when ctx ends. Batches of several hundred are fastest.
	Store(ctx context.Context, batch []Message) error
}

// Hook is the settings of an inlet that gets its messages by POST /hooks/NAME.
type Hook interface {
	// String names the kind of signature for operators, without secrets.
	String() string
	// Open reads the secrets. It is called on the nodes of the receiving module, so gateways need none. An error ends the start.
	Open(Env) (Verifier, error)
}

// Verifier returns the message of a request, or an error if the request does not prove its sender. The sender sees the error, with
// status 401. If the request cannot be checked now, return a status.Error with the code Unavailable: the sender then gets 503, and only
// operators see the error.
type Verifier func(header http.Header, body []byte) (Message, error)
