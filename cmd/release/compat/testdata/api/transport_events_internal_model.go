package model

import "context"
import "holon/transport/contract"
import "github.com/ThreeDotsLabs/watermill/message"
import "time"

type AdminPort interface {
	Drop(ctx context.Context, f Filter) ([]int64, error)
	DropOldest(ctx context.Context, subscriber string, after int64, limit int) ([]Delivery, error)
	Event(ctx context.Context, id string) (*Event, error)
	List(ctx context.Context, f Filter) ([]Entry, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
	Retry(ctx context.Context, f Filter) ([]Delivery, error)
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
}

type Backlog struct {
	Subscriber string
	Open       int
	Replays    int
	Oldest     time.Time
	Parked     int
	Retrying   int
}

type CatchUpStore interface {
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
	Listen(ctx context.Context, subscriber string, topic string) (since time.Time, err error)
}

type Claim struct {
	Receipt
	Lease   time.Duration
	Delete  bool
	Attempt int
	Failure string
	Result  struct {
		Held    bool
		Handled bool
		Running bool
		Crashes int
		Failure string
	}
}

type Delivery struct {
	ID         int64
	EventID    string
	Key        string
	Subscriber string
	Replay     string
	Attempts   int
	Due        time.Time
	Event      *Event
	Topic      string
	Reason     string
}

type Effect struct {
	Receipt
	Context             context.Context
	Run                 func(context.Context) error
	Pipelined           bool
	Undone              bool
	NeedsOwnTransaction bool
	Ran                 bool
	Successors          []*Effect
	SuccessorsDone      int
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

type Event struct {
	ID            string
	Topic         string
	Key           string
	Version       int64
	Schema        int
	Time          time.Time
	Trace         string
	Cause         string
	Timer         string
	Data          []byte
	RemovedFields []string
}

func (*Event) Attributes() map[string]string
func (*Event) CauseWithoutAttributes() string
func (*Event) IsFromInlet() bool
func (*Event) Module() string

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

type Gap struct {
	After  string
	Before string
}

type Heartbeat struct {
	Revision
	Nodes     []string
	LastID    int64
	Horizon   int64
	NextTimer time.Time
}

type History interface {
	HasHandled(ctx context.Context, r Receipt) (bool, error)
	OtherNames(subscriber string, topic string) (names []string, lastID string)
	Recipients(topic string, subscribers []string) []string
	RemovedFields(topic string) []string
	Topics() []string
}

type Inbox interface {
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Once(ctx context.Context, r Receipt, fn func(context.Context) error) (ran bool, err error)
	OnceEach(ctx context.Context, effects []*Effect) error
}

type InboxPort interface {
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Has(ctx context.Context, r Receipt) (bool, error)
	Once(ctx context.Context, r Receipt, fn func(context.Context) error) (ran bool, err error)
	OnceEach(ctx context.Context, effects []*Effect) error
}

type JobPort interface {
	FailJob(ctx context.Context, subscriber string, event string, failure string) ([]RunningJob, error)
	LastHandled(ctx context.Context, keys []string, after string) (map[string]string, error)
	RunningJobs(ctx context.Context, subscriber string) ([]RunningJob, error)
	ShortenWaits(ctx context.Context, by time.Duration) error
	WriteClaims(ctx context.Context, holder string, claims []*Claim) error
}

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

type LogAdmin interface {
	Drop(ctx context.Context, f Filter) ([]int64, error)
	Event(ctx context.Context, id string) (*Event, error)
	List(ctx context.Context, f Filter) ([]Entry, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f Filter, committed func([]Delivery)) (int, error)
	Retry(ctx context.Context, f Filter) ([]Delivery, error)
	Tail(ctx context.Context, after string, limit int) ([]Event, error)
}

type LogPort interface {
	Append(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	Backlog(ctx context.Context) ([]Backlog, error)
	Forget(ctx context.Context, before time.Time, limit int) (int, error)
	Load(ctx context.Context, deliveries []*Delivery) error
	Open(ctx context.Context, after int64, limit int) ([]Delivery, error)
	Settle(ctx context.Context, outcomes []Outcome) error
	Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error)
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

type PollStore interface {
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	LastID(ctx context.Context) (int64, error)
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
}

type Ports struct {
	Shared    bool
	Log       LogPort
	Admin     AdminPort
	Poller    PollStore
	CatchUp   CatchUpStore
	Reconcile ReconcilePort
	Inbox     InboxPort
	Timers    TimerStore
	Jobs      JobPort
	History   History
	Staging   StagingPort
}

type Publisher interface {
	Ask(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error)
	Close() error
	Publish(topic string, messages ...*message.Message) error
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
}

type Receipt struct {
	Subscriber string
	Event      string
	Replay     string
	Key        string
	Timer      string
}

type ReconcilePort interface {
	Again(ctx context.Context, subscriber string, replay string, of []Delivery, committed func([]Delivery)) error
	Checkpoint(ctx context.Context, name string) (after string, err error)
	Delivered(ctx context.Context, subscriber string, after string, since time.Time, limit int) ([]Delivery, error)
	Epoch(ctx context.Context) (string, error)
	Gaps(ctx context.Context) ([]Gap, error)
	Handled(ctx context.Context, subscriber string, after string, limit int) ([]string, error)
	Heard(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	Latest(ctx context.Context, subscriber string) (event string, err error)
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	Resume(ctx context.Context) error
	Rewind(ctx context.Context, subscriber string, checkpoint string, replay string, gaps []Gap, keys []string) error
	SetCheckpoint(ctx context.Context, name string, event string, epoch string) error
	Store() string
	Unhear(ctx context.Context, subscriber string, gaps []Gap, keys []string) error
	Unknown(ctx context.Context, events []string) ([]string, error)
}

type ReconcileRequest struct {
	Compared     string
	Forget       []string
	Unhear       []string
	Gaps         []Gap
	Events       []string
	HandledAfter *string
	ListJobs     bool
	CancelJob    string
}

type ReconcileResponse struct {
	Run     string
	Known   string
	Keys    []string
	Missed  []string
	Shared  bool
	Lists   bool
	Handled []string
	Jobs    []RunningJob
}

type RefusedError struct {
}

func (*RefusedError) Error() string

type Revision struct {
	Epoch   string
	Changes int64
}

type RunningJob struct {
	Event   string
	Replay  string
	Attempt int
}

type Settings struct {
	Retry      []time.Duration
	Timeout    time.Duration
	Keep       time.Duration
	MaxBacklog int
	MinFree    int64
	Park       []string
}

type StagingPort interface {
	Found() <-chan struct{}
	MoveToLog(ctx context.Context, topics []string, limit int, subscribers func(*Event) []string, committed func(*Event, []Delivery)) (int, error)
	Stage(ctx context.Context, e *Event) error
}

type State string

type StateProvider func(ctx context.Context, keys []string) ([]contract.Fact, error)

type Store interface {
	Again(ctx context.Context, subscriber string, replay string, of []Delivery, committed func([]Delivery)) error
	Append(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	Backlog(ctx context.Context) ([]Backlog, error)
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
	Checkpoint(ctx context.Context, name string) (after string, err error)
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
	CountTimers(ctx context.Context, limit int) (int, time.Time, error)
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

type Timer struct {
	ID      string
	Topic   string
	Key     string
	Due     time.Time
	Version int64
	Schema  int
	Data    []byte
	Trace   string
}

type TimerStore interface {
	CountTimers(ctx context.Context, limit int) (int, time.Time, error)
	DropTimer(ctx context.Context, topic string, key string) (bool, error)
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
	MoveTimer(ctx context.Context, topic string, key string, due time.Time) (bool, error)
	SetTimer(ctx context.Context, t Timer, committed func()) error
	Timers(ctx context.Context, topic string, key string, limit int) ([]Timer, error)
}
