package events

import "holon/transport/events/internal/bus"
import "holon/transport/events/internal/consumer"
import "context"
import "holon/transport/contract"
import "iter"
import "github.com/ThreeDotsLabs/watermill/message"
import "holon/transport/events/internal/model"
import "github.com/prometheus/client_golang/prometheus"
import "holon/transport/events/internal/reconcile"
import "holon/transport/events/internal/relay"
import "holon/transport/rpc"
import "log/slog"
import "time"
import "go.opentelemetry.io/otel/trace"

type Admin struct {
	_ [0]func() // no ==
}

func (*Admin) Backlog(ctx context.Context) ([]ModuleBacklog, error)
func (*Admin) Cancel(ctx context.Context, id string, subscriber string) (int, error)
func (*Admin) ClockJump() ClockJump
func (*Admin) Counted() []ModuleBacklog
func (*Admin) Disks() []DiskState
func (*Admin) Drop(ctx context.Context, f Filter) (int, error)
func (*Admin) Event(ctx context.Context, id string) (*Event, []Entry, error)
func (*Admin) LastBacklog() []ModuleBacklog
func (*Admin) Lines() []RelayState
func (*Admin) List(ctx context.Context, f Filter) ([]Entry, error)
func (*Admin) MoveTimer(ctx context.Context, topic string, key string, due time.Time) error
func (*Admin) Overtaken(ctx context.Context, f Filter) (all []Entry, err error)
func (*Admin) RelayStates() []RelayState
func (*Admin) Replay(ctx context.Context, f Filter) (n int, replayID string, err error)
func (*Admin) Retry(ctx context.Context, f Filter) (int, error)
func (*Admin) ShortenWaits(ctx context.Context, by time.Duration) (next time.Duration, err error)
func (*Admin) Tail(ctx context.Context, cursor string, limit int, wait time.Duration) ([]Event, string, error)
func (*Admin) TimerCounts(ctx context.Context) (all []TimerCount, err error)
func (*Admin) Timers(ctx context.Context, topic string, key string, limit int) (all []Timer, err error)
func (*Admin) Traffic() []Traffic
func (*Admin) Wake(module string)

type Arrival struct {
	Inlet       string
	Source      string
	ID          string
	Event       Event
	Attributes  map[string]string
	Reason      string
	Subscribers []string
	New         bool
}

type ArrivalLog interface {
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Receive(ctx context.Context, batch []*Arrival, committed func(*Arrival, []Delivery)) error
}

type Asked interface {
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
}

type Attempt struct {
	Number  int
	Last    bool
	Failure string
}

func AttemptOf(ctx context.Context) Attempt

func AttributesOf(ctx context.Context) map[string]string

type Backlog = model.Backlog

type Carrier = Transport

type Checkpointed interface {
	Checkpoint(ctx context.Context, name string) (after string, err error)
	Epoch(ctx context.Context) (string, error)
	Handled(ctx context.Context, subscriber string, after string, limit int) ([]string, error)
	SetCheckpoint(ctx context.Context, name string, event string, epoch string) error
	Shared() bool
	Unknown(ctx context.Context, events []string) ([]string, error)
}

type Claim = model.Claim

type Clock struct {
	_ [0]func() // no ==
}

func (*Clock) Jump() ClockJump

type ClockJump struct {
	By    time.Duration
	Since time.Time
}

type ComparedInbox interface {
	Heard(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	Latest(ctx context.Context, subscriber string) (event string, err error)
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	Unhear(ctx context.Context, subscriber string, gaps []Gap, keys []string) error
}

type ComparedLog interface {
	Again(ctx context.Context, subscriber string, replay string, of []Delivery, committed func([]Delivery)) error
	Delivered(ctx context.Context, subscriber string, after string, since time.Time, limit int) ([]Delivery, error)
	Gaps(ctx context.Context) ([]Gap, error)
	Resume(ctx context.Context) error
}

type Comparison = reconcile.Comparison

type Consumer = consumer.Consumer

type ConsumerParams struct {
	Module        string
	Declared      []contract.Subscriber
	Subscriptions []Subscription
	Ports         *Ports
	Inbox         Inbox
	Middleware    []message.HandlerMiddleware
	Source        message.Subscriber
	Settings      Settings
	Log           *slog.Logger
	Metrics       *Metrics
	Clock         *Clock
	Release       string
	Tracer        trace.TracerProvider
	HasCrashed    bool
}

type DatabasePrefix string

func (DatabasePrefix) PublishIn(ctx context.Context, tx any, f contract.Fact) error

func DefaultSettings() Settings

const Delivered model.State = "delivered"

type Delivery = model.Delivery

type Desk = LogAdmin

type Direct = bus.Direct

type DiskState struct {
	Module      string
	Low         bool
	Since       time.Time
	Free        int64
	Reusable    int64
	MinFree     int64
	Need        int64
	Looked      time.Time
	SilentSince time.Time
	Elsewhere   bool
}

const Dropped model.State = "dropped"

type Effect = model.Effect

type Entry = model.Entry

var ErrFirstRelease error

var ErrMissed error

var ErrNobody error

type Event = model.Event

type Feed[E any] struct {
	_ [0]func() // no ==
}

func (*Feed[E]) Disconnect(context.Context)
func (*Feed[E]) Follow(ctx context.Context) iter.Seq[E]
func (*Feed[E]) Send(_ context.Context, e E)
func (*Feed[E]) Serve(s Stream, view func(E) (data any, ok bool)) error
func (*Feed[E]) Watch(topics ...contract.Topic[E]) []Watcher

type Filter = model.Filter

type FirstCarrier = FirstTransport

type FirstTransport = bus.FirstTransport

func Forget(forget func(ctx context.Context, keys []string) error) Handler

type Gap = model.Gap

type Handler struct {
	_ [0]func() // no ==
}

type Heartbeat = model.Heartbeat

type History = model.History

func Hopeless(err error) error

type Inbox = model.Inbox

type Inquired interface {
	Ask(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error)
}

type InstanceCarrier = InstanceTransport

type InstanceTransport = bus.InstanceTransport

type Intake = Consumer

type IntakeParams = ConsumerParams

type JobInbox interface {
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
	Has(ctx context.Context, r Receipt) (bool, error)
	Shared() bool
}

type Latecomer interface {
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
}

type LineState = RelayState

type Listener interface {
	Listen(ctx context.Context, subscriber string, topic string) (since time.Time, err error)
}

type Local = bus.Local

type Log = model.Log

type LogAdmin = model.LogAdmin

const MaxPayload = 262144

const MaxTimersCounted = 10000

type Metrics struct {
	_ [0]func() // no ==
}

func (*Metrics) Collect(ch chan<- prometheus.Metric)
func (*Metrics) Describe(ch chan<- *prometheus.Desc)

func Missed(fn func(ctx context.Context)) Watcher

type ModuleBacklog struct {
	Module string
	Backlog
	Comparison *Comparison
}

func NewAdmin(outboxes []*Outbox, subscribers []contract.Subscriber) *Admin

func NewCarrier(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Transport

func NewClock(log *slog.Logger) *Clock

func NewConsumer(p ConsumerParams) (*Consumer, error)

func NewDirect(local *Local, t Transport) *Direct

func NewIntake(p ConsumerParams) (*Consumer, error)

func NewLocal() *Local

func NewMetrics(r prometheus.Registerer) (*Metrics, error)

func NewOffice(outboxes []*Outbox, subscribers []contract.Subscriber) *Admin

func NewOutbox(p OutboxParams) (*Outbox, error)

func NewTransport(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Transport

type Office = Admin

func On[E any](t contract.Topic[E], handle func(ctx context.Context, e E) error) Handler

func OnParked[E any](t contract.Topic[E], handle func(ctx context.Context, e E) error) Handler

func OnPrepared[E any](t contract.Topic[E], prepare func(ctx context.Context, e E) error, handle func(ctx context.Context, e E) error) Handler

type Outbox struct {
	_ [0]func() // no ==
}

func (*Outbox) Announce(ctx context.Context, f contract.Fact) error
func (*Outbox) Backlog(ctx context.Context) ([]Backlog, error)
func (*Outbox) Cancel(ctx context.Context, topic contract.AnyTopic, key string) (bool, error)
func (*Outbox) CleanUpArrivals(ctx context.Context, log ArrivalLog)
func (*Outbox) Disk() DiskState
func (*Outbox) Drop(ctx context.Context, f Filter) (int, error)
func (*Outbox) Hold(ctx context.Context) error
func (*Outbox) InletCapacity(ctx context.Context, backlogFraction float64) (int, error)
func (*Outbox) InterceptDeliveries(fn func(context.Context, *Event) (intercepted bool, err error))
func (*Outbox) IsLeader() bool
func (*Outbox) Later(ctx context.Context, at time.Time, f contract.Fact) error
func (*Outbox) Leads() bool
func (*Outbox) Lines() []RelayState
func (*Outbox) Module() string
func (*Outbox) Presents(p StateProvider)
func (*Outbox) Publish(ctx context.Context, f contract.Fact) error
func (*Outbox) PublishAt(ctx context.Context, at time.Time, f contract.Fact) error
func (*Outbox) Reads(inlet string) bool
func (*Outbox) ReadsInlet(inlet string) bool
func (*Outbox) Receive(ctx context.Context, log ArrivalLog, batch []*Arrival) error
func (*Outbox) RelayStates() []RelayState
func (*Outbox) Replay(ctx context.Context, subscriber string, replayID string, f Filter) (int, error)
func (*Outbox) Resume()
func (*Outbox) Retry(ctx context.Context, f Filter) (int, error)
func (*Outbox) SetDraining(draining bool)
func (*Outbox) SetStateProvider(p StateProvider)
func (*Outbox) Start(ctx context.Context) error
func (*Outbox) Stop()
func (*Outbox) TidyArrivals(ctx context.Context, log ArrivalLog)

type OutboxParams struct {
	Module      string
	Topics      []contract.AnyTopic
	Subscribers []contract.Subscriber
	Ports       *Ports
	Store       Log
	Publisher   message.Publisher
	Settings    Settings
	Free        func() (int64, error)
	Reusable    func() int64
	SlowWrites  func(delay time.Duration)
	Log         *slog.Logger
	Metrics     *Metrics
	Clock       *Clock
	Release     string
	Boot        string
	Watched     map[string]func(*Event)
	Outlets     map[string]int
	Inlets      []string
}

type Outcome = model.Outcome

type Page = model.Page

const Parked model.State = "parked"

type PartialError = model.PartialError

func Permanent(err error) error

type Poll = model.Poll

type PolledLog interface {
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	LastID(ctx context.Context) (int64, error)
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
	Shared() bool
}

type Ports = model.Ports

type Present = StateProvider

func PublishIn(ctx context.Context, tx any, f contract.Fact) error

type Publisher = model.Publisher

type Question = ReconcileRequest

type Receipt = model.Receipt

type ReconcileRequest = model.ReconcileRequest

type ReconcileResponse = model.ReconcileResponse

func Refused(err error) error

type RefusedError = model.RefusedError

type RelayState = relay.RelayState

func Repeat(next message.HandlerFunc) message.HandlerFunc

type Reply = ReconcileResponse

func RetryAfter(err error, pause time.Duration) error

func RetryOf(err error) (pause time.Duration, isPermanent bool)

const Retrying model.State = "retrying"

type Revision = model.Revision

const Running model.State = "running"

type RunningJob = model.RunningJob

type Settings = model.Settings

func ShardOf(key string) int64

const Shards = 64

type SharedInbox interface {
	Store() string
}

type SharedLog interface {
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
	Shared() bool
}

type State = model.State

type StateProvider = model.StateProvider

func States() []State

type Store = model.Store

type Stream interface {
	Wait(news <-chan struct{}, d time.Duration) error
	Write(p []byte) (n int, err error)
}

func Subscribe(s contract.Subscriber, handlers ...Handler) Subscription

type Subscription struct {
	contract.Subscriber
}

func Throttled(err error, eventsPerRequest int) error

type TimedLog interface {
	DropTimer(ctx context.Context, topic string, key string) (bool, error)
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
	MoveTimer(ctx context.Context, topic string, key string, due time.Time) (bool, error)
	SetTimer(ctx context.Context, t Timer, committed func()) error
	Timers(ctx context.Context, topic string, key string, limit int) ([]Timer, error)
}

type Timer = model.Timer

type TimerCount struct {
	Module  string
	Waiting int
	Next    time.Time
}

type Traffic = relay.Traffic

type Transport = bus.Transport

const Waiting model.State = "waiting"

func Watch[E any](t contract.Topic[E], fn func(ctx context.Context, e E)) Watcher

type Watcher struct {
	_ [0]func() // no ==
}

func (Watcher) Call(ctx context.Context, e *Event) error
func (Watcher) Hear(ctx context.Context, e *Event) error
func (Watcher) Topic() contract.TopicInfo
