package broker

import "context"
import "net/http"
import "github.com/ThreeDotsLabs/watermill/message"
import "log/slog"
import "time"
import "crypto/tls"
import "github.com/ThreeDotsLabs/watermill"
import "crypto/x509"

type Adapter func(Message) (Message, error)

const Binary Mode = "binary"

func BuiltInAdapters() map[string]Adapter

type Env struct {
	Name      string
	Program   string
	Node      string
	Log       *slog.Logger
	Roots     *x509.CertPool
	Positions Positions
}

var ErrIgnore error

type Event struct {
	Attributes map[string]string
	Data       []byte
}

func (Event) ID() string
func (Event) Key() string
func (Event) Structured() []byte
func (Event) Type() string

type Hook interface {
	Open(Env) (Verifier, error)
	String() string
}

type Inlet struct {
	Name     string
	Module   string
	Types    map[string]string
	Topic    string
	Adapters []Adapter
	IDHeader string
	MaxBytes int
	Kind     string
	Source   Source
	Hook     Hook
}

type Kind struct {
	Name   string
	Target func() Target
	Source func() Source
	Hook   func() Hook
}

type Message struct {
	ID          string
	Key         string
	ContentType string
	Attributes  map[string]string
	Headers     map[string]string
	Body        []byte
	Tombstone   bool
}

func (Message) Event() (Event, error)

type Mode string

type Outlet struct {
	Name       string
	Topics     []string
	Source     string
	MaxBacklog int
	Kind       string
	Target     Target
}

func (Outlet) Subscriber() string

type Positions interface {
	Floor(ctx context.Context, partition string) (offset int64, at time.Time, err error)
	Save(ctx context.Context, offsets map[string]int64, beginning bool) error
}

type Receiver interface {
	Receive(ctx context.Context, sink Sink) error
	Shared() bool
}

type Responder interface {
	Respond(header http.Header, body []byte) (contentType string, response []byte)
}

func Results(errs []error) error

func Secret(name string, value string, file string) (string, error)

type Sender interface {
	Close() error
	Send(ctx context.Context, batch []Event) error
}

type Sink interface {
	Connected()
	Store(ctx context.Context, batch []Message) error
}

type Source interface {
	Open(Env) (Receiver, error)
	String() string
}

const Structured Mode = "structured"

const StructuredType = "application/cloudevents+json"

type TLS struct {
	CAFile     string
	CertFile   string
	KeyFile    string
	ServerName string
}

func (TLS) Config(env Env) (*tls.Config, error)

type Target interface {
	Open(Env) (Sender, error)
	String() string
}

const URLHeader = "X-Holon-Url"

type Verifier func(header http.Header, body []byte) (Message, error)

type Watermill struct {
	Name       string
	Publisher  func(context.Context, WatermillConfig) (message.Publisher, error)
	Subscriber func(context.Context, WatermillConfig) (message.Subscriber, error)
}

func (Watermill) Kind() Kind

type WatermillConfig struct {
	URL      string
	User     string
	Password string
	TLS      *tls.Config
	Topic    string
	Group    string
	Create   bool
	Log      watermill.LoggerAdapter
}
