package events

import "bytes"
import "context"
import "holon/transport/contract"
import "iter"
import "github.com/ThreeDotsLabs/watermill/message"
import "github.com/prometheus/client_golang/prometheus"
import "holon/transport/rpc"
import "log/slog"
import "time"
import "go.opentelemetry.io/otel/trace"

type Arrival struct {
	Inlet       string
	Source      string
	ID          string
	Event       Event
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

type Backlog struct {
	Subscriber string
	Open       int
	Replays    int
	Oldest     time.Time
	Parked     int
}

type Carrier interface {
	Carry(ctx context.Context, subscriber string, batch []byte, take func(answer []byte) error) error
}

type Checkpointed interface {
	Checkpoint(ctx context.Context, name string) (after string, err error)
	Epoch(ctx context.Context) (string, error)
	Handled(ctx context.Context, subscriber string, after string, limit int) ([]string, error)
	SetCheckpoint(ctx context.Context, name string, event string, epoch string) error
	Shared() bool
	Unknown(ctx context.Context, events []string) ([]string, error)
}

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

func DefaultSettings() Settings

const Delivered State = "delivered"

type Delivery struct {
	ID         int64
	EventID    string
	Key        string
	Subscriber string
	Replay     string
	Attempts   int
	Due        time.Time
	Event      *Event
}

type Desk interface {
	Drop(ctx context.Context, f Filter) ([]int64, error)
	Event(ctx context.Context, id string) (*Event, error)
	List(ctx context.Context, f Filter) ([]Entry, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
	Retry(ctx context.Context, f Filter) ([]Delivery, error)
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
}

type Direct struct {
}

func (*Direct) Ask(ctx context.Context, subscriber string, q Question) (Reply, error)
func (*Direct) Close() error
func (*Direct) Publish(topic string, messages ...*message.Message) error
func (*Direct) Since(ctx context.Context, subscriber string) (map[string]time.Time, error)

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

const Dropped State = "dropped"

type Effect struct {
	Receipt
	Context context.Context
	Run     func(context.Context) error
	Ran     bool
}

type Entry struct {
	Event      Event
	Subscriber string
	State      State
	Replay     string
	Attempts   int
	Due        time.Time
	Reason     string
}

var ErrFirstRelease error

var ErrMissed error

var ErrNobody error

type Event struct {
	ID      string
	Topic   string
	Key     string
	Version int64
	Schema  int
	Time    time.Time
	Trace   string
	Cause   string
	Timer   string
	Data    []byte
}

func (*Event) Module() string

type Feed[E any] struct {
	_ [0]func() // no ==
}

func (*Feed[E]) Disconnect(context.Context)
func (*Feed[E]) Follow(ctx context.Context) iter.Seq[E]
func (*Feed[E]) Send(_ context.Context, e E)
func (*Feed[E]) Serve(s Stream, view func(E) (data any, ok bool)) error
func (*Feed[E]) Watch(topics ...contract.Topic[E]) []Watcher

type Filter struct {
	ID         string
	Topic      string
	Key        string
	Subscriber string
	State      State
	Since      time.Time
	Until      time.Time
	Before     string
	Limit      int
}

type FirstCarrier interface {
	CarryFirst(ctx context.Context, subscriber string, batch []byte, take func(answer []byte) error) error
}

func Forget(forget func(ctx context.Context, keys []string) error) Handler

type Gap struct {
	After  string
	Before string
}

type Handler struct {
	_ [0]func() // no ==
}

type Heartbeat struct {
	Revision
	Nodes     []string
	LastID    int64
	Horizon   int64
	NextTimer time.Time
}

func Hopeless(err error) error

type Inbox interface {
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Once(ctx context.Context, r Receipt, fn func(context.Context) error) (ran bool, err error)
	OnceEach(ctx context.Context, effects []*Effect) error
}

type Inquired interface {
	Ask(ctx context.Context, subscriber string, q Question) (Reply, error)
}

type InstanceCarrier interface {
	CarryTo(ctx context.Context, instance string, subscriber string, batch []byte, take func(answer []byte) error) error
	Instances(subscriber string) []string
}

type Intake struct {
	_ [0]func() // no ==
}

func (*Intake) Module() string
func (*Intake) Start(ctx context.Context) error
func (*Intake) Stop()

type IntakeParams struct {
	Module        string
	Declared      []contract.Subscriber
	Subscriptions []Subscription
	Inbox         Inbox
	Middleware    []message.HandlerMiddleware
	Source        message.Subscriber
	Settings      Settings
	Log           *slog.Logger
	Metrics       *Metrics
	Clock         *Clock
	Release       string
	Tracer        trace.TracerProvider
}

type JobInbox interface {
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
	Has(ctx context.Context, r Receipt) (bool, error)
	Shared() bool
}

type Latecomer interface {
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
}

type LineState struct {
	Module       string
	Subscriber   string
	Resting      bool
	Since        time.Time
	Reason       string
	Until        time.Time
	Dropped      int64
	DroppedSince time.Time
}

type Listener interface {
	Listen(ctx context.Context, subscriber string, topic string) (since time.Time, err error)
}

type Local struct {
	_ [0]func() // no ==
}

func (*Local) Ask(ctx context.Context, subscriber string, q Question) (Reply, error)
func (*Local) Close() error
func (*Local) Listens(subscriber string, since map[string]time.Time)
func (*Local) Publish(topic string, messages ...*message.Message) error
func (*Local) Receive(ctx context.Context, subscriber string, batch []byte, reply *bytes.Buffer) error
func (*Local) ReceiveFrom(ctx context.Context, subscriber string, speaks func(module string) bool, batch []byte, reply *bytes.Buffer) error
func (*Local) Register(d *rpc.Dispatcher, subscribers []contract.Subscriber) error
func (*Local) Since(_ context.Context, subscriber string) (map[string]time.Time, error)
func (*Local) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error)

type Log interface {
	Append(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	Backlog(ctx context.Context) ([]Backlog, error)
	Drop(ctx context.Context, f Filter) ([]int64, error)
	Event(ctx context.Context, id string) (*Event, error)
	Forget(ctx context.Context, before time.Time, limit int) (int, error)
	List(ctx context.Context, f Filter) ([]Entry, error)
	Load(ctx context.Context, deliveries []*Delivery) error
	Open(ctx context.Context, after int64, limit int) ([]Delivery, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
	Retry(ctx context.Context, f Filter) ([]Delivery, error)
	Settle(ctx context.Context, outcomes []Outcome) error
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
}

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
}

func NewCarrier(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Carrier

func NewClock(log *slog.Logger) *Clock

func NewDirect(local *Local, c Carrier) *Direct

func NewIntake(p IntakeParams) (*Intake, error)

func NewLocal() *Local

func NewMetrics(r prometheus.Registerer) (*Metrics, error)

func NewOffice(outboxes []*Outbox, subscribers []contract.Subscriber) *Office

func NewOutbox(p OutboxParams) (*Outbox, error)

type Office struct {
	_ [0]func() // no ==
}

func (*Office) Backlog(ctx context.Context) ([]ModuleBacklog, error)
func (*Office) ClockJump() ClockJump
func (*Office) Counted() []ModuleBacklog
func (*Office) Disks() []DiskState
func (*Office) Drop(ctx context.Context, f Filter) (int, error)
func (*Office) Event(ctx context.Context, id string) (*Event, []Entry, error)
func (*Office) Lines() []LineState
func (*Office) List(ctx context.Context, f Filter) ([]Entry, error)
func (*Office) MoveTimer(ctx context.Context, topic string, key string, due time.Time) error
func (*Office) Replay(ctx context.Context, f Filter) (n int, replay string, err error)
func (*Office) Retry(ctx context.Context, f Filter) (int, error)
func (*Office) Tail(ctx context.Context, cursor string, limit int, wait time.Duration) ([]Event, string, error)
func (*Office) TimerCounts(ctx context.Context) (all []TimerCount, err error)
func (*Office) Timers(ctx context.Context, topic string, key string, limit int) (all []Timer, err error)
func (*Office) Traffic() []Traffic
func (*Office) Wake(module string)

func On[E any](t contract.Topic[E], handle func(ctx context.Context, e E) error) Handler

func OnPrepared[E any](t contract.Topic[E], prepare func(ctx context.Context, e E) error, handle func(ctx context.Context, e E) error) Handler

type Outbox struct {
	_ [0]func() // no ==
}

func (*Outbox) Announce(ctx context.Context, f contract.Fact) error
func (*Outbox) Backlog(ctx context.Context) ([]Backlog, error)
func (*Outbox) Cancel(ctx context.Context, topic contract.AnyTopic, key string) (bool, error)
func (*Outbox) Disk() DiskState
func (*Outbox) Drop(ctx context.Context, f Filter) (int, error)
func (*Outbox) Hold(ctx context.Context) error
func (*Outbox) Later(ctx context.Context, at time.Time, f contract.Fact) error
func (*Outbox) Leads() bool
func (*Outbox) Lines() []LineState
func (*Outbox) Module() string
func (*Outbox) Presents(p Present)
func (*Outbox) Reads(inlet string) bool
func (*Outbox) Receive(ctx context.Context, log ArrivalLog, batch []*Arrival) error
func (*Outbox) Replay(ctx context.Context, subscriber string, replay string, f Filter) (int, error)
func (*Outbox) Resume()
func (*Outbox) Retry(ctx context.Context, f Filter) (int, error)
func (*Outbox) SetDraining(on bool)
func (*Outbox) Start(ctx context.Context) error
func (*Outbox) Stop()
func (*Outbox) TidyArrivals(ctx context.Context, log ArrivalLog)

type OutboxParams struct {
	Module      string
	Topics      []contract.AnyTopic
	Subscribers []contract.Subscriber
	Store       Log
	Publisher   message.Publisher
	Settings    Settings
	Free        func() (int64, error)
	Reusable    func() int64
	Log         *slog.Logger
	Metrics     *Metrics
	Clock       *Clock
	Release     string
	Boot        string
	Watched     map[string]func(*Event)
	Outlets     map[string]int
	Inlets      []string
}

type Outcome struct {
	ID       int64
	State    State
	Attempts int
	Reason   string
	Due      time.Time
	Epoch    string
}

type Page struct {
	Open []Delivery
	Last int64
	More bool
	Deep []string
}

const Parked State = "parked"

type PartialError struct {
	Errs []error
}

func (*PartialError) Error() string

type Poll struct {
	Subscriber string
	Shards     []int64
	After      int64
	SkipIDs    []int64
	SkipKeys   []string
	Limit      int
	Events     bool
}

type PolledLog interface {
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	LastID(ctx context.Context) (int64, error)
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
	Shared() bool
}

type Present func(ctx context.Context, keys []string) ([]contract.Fact, error)

type Publisher interface {
	Ask(ctx context.Context, subscriber string, q Question) (Reply, error)
	Close() error
	Publish(topic string, messages ...*message.Message) error
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
}

type Question struct {
	Compared     string
	Forget       []string
	Unhear       []string
	Gaps         []Gap
	Events       []string
	HandledAfter *string
}

type Receipt struct {
	Subscriber string
	Event      string
	Replay     string
	Key        string
	Timer      string
}

func Refused(err error) error

type RefusedError struct {
}

func (*RefusedError) Error() string

func Repeat(next message.HandlerFunc) message.HandlerFunc

type Reply struct {
	Run     string
	Known   string
	Keys    []string
	Missed  []string
	Shared  bool
	Lists   bool
	Handled []string
}

func RetryAfter(err error, pause time.Duration) error

const Retrying State = "retrying"

type Revision struct {
	Epoch   string
	Changes int64
}

type Settings struct {
	Retry      []time.Duration
	Timeout    time.Duration
	Keep       time.Duration
	MaxBacklog int
	MinFree    int64
	Park       []string
}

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

type State string

func States() []State

type Store interface {
	Again(ctx context.Context, subscriber string, replay string, of []Delivery, committed func([]Delivery)) error
	Append(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	Backlog(ctx context.Context) ([]Backlog, error)
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
	Checkpoint(ctx context.Context, name string) (after string, err error)
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
	CountTimers(ctx context.Context, most int) (int, time.Time, error)
	Delivered(ctx context.Context, subscriber string, after string, since time.Time, limit int) ([]Delivery, error)
	Drop(ctx context.Context, f Filter) ([]int64, error)
	DropTimer(ctx context.Context, topic string, key string) (bool, error)
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	Epoch(ctx context.Context) (string, error)
	Event(ctx context.Context, id string) (*Event, error)
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
	Forget(ctx context.Context, before time.Time, limit int) (int, error)
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Gaps(ctx context.Context) ([]Gap, error)
	Handled(ctx context.Context, subscriber string, after string, limit int) ([]string, error)
	Has(ctx context.Context, r Receipt) (bool, error)
	Heard(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
	LastID(ctx context.Context) (int64, error)
	Latest(ctx context.Context, subscriber string) (event string, err error)
	List(ctx context.Context, f Filter) ([]Entry, error)
	Listen(ctx context.Context, subscriber string, topic string) (since time.Time, err error)
	Load(ctx context.Context, deliveries []*Delivery) error
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	MoveTimer(ctx context.Context, topic string, key string, due time.Time) (bool, error)
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
	Once(ctx context.Context, r Receipt, fn func(context.Context) error) (ran bool, err error)
	OnceEach(ctx context.Context, effects []*Effect) error
	Open(ctx context.Context, after int64, limit int) ([]Delivery, error)
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
	Resume(ctx context.Context) error
	Retry(ctx context.Context, f Filter) ([]Delivery, error)
	SetCheckpoint(ctx context.Context, name string, event string, epoch string) error
	SetTimer(ctx context.Context, t Timer, committed func()) error
	Settle(ctx context.Context, outcomes []Outcome) error
	Shared() bool
	Store() string
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
	Timers(ctx context.Context, topic string, key string, limit int) ([]Timer, error)
	Unhear(ctx context.Context, subscriber string, gaps []Gap, keys []string) error
	Unknown(ctx context.Context, events []string) ([]string, error)
}

type Stream interface {
	Wait(news <-chan struct{}, d time.Duration) error
	Write(p []byte) (n int, err error)
}

func Subscribe(s contract.Subscriber, handlers ...Handler) Subscription

type Subscription struct {
	contract.Subscriber
}

type TimedLog interface {
	DropTimer(ctx context.Context, topic string, key string) (bool, error)
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
	MoveTimer(ctx context.Context, topic string, key string, due time.Time) (bool, error)
	SetTimer(ctx context.Context, t Timer, committed func()) error
	Timers(ctx context.Context, topic string, key string, limit int) ([]Timer, error)
}

type Timer struct {
	ID      string
	Topic   string
	Key     string
	Due     time.Time
	Version int64
	Schema  int
	Data    []byte
}

type TimerCount struct {
	Module  string
	Waiting int
	Next    time.Time
}

type Traffic struct {
	Module     string
	Subscriber string
	Delivered  uint64
	Open       int
	Parked     int
	Oldest     time.Time
	Resting    bool
}

const Waiting State = "waiting"

func Watch[E any](t contract.Topic[E], fn func(ctx context.Context, e E)) Watcher

type Watcher struct {
	_ [0]func() // no ==
}

func (Watcher) Hear(ctx context.Context, e *Event) error
func (Watcher) Topic() contract.TopicInfo
