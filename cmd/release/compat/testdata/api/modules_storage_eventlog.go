package eventlog

import "context"
import "holon/transport/events"
import "holon/modules/storage"
import "time"

type Arrivals struct {
}

func (*Arrivals) ForgetReceipts(ctx context.Context, cutoff time.Time, limit int) (int, error)
func (*Arrivals) Receive(ctx context.Context, batch []*events.Arrival, committed func(*events.Arrival, []events.Delivery)) error

func End(ctx context.Context, db storage.DBTX) (event string, err error)

func ForEachEventSince(ctx context.Context, db storage.DBTX, from time.Time, fn func(events.Event) error) error

func HandledAfter(ctx context.Context, db storage.DBTX, subscriber string, afterEventID string) (count int, err error)

func LastEventID(ctx context.Context, db storage.DBTX) (event string, err error)

type Log struct {
}

func (*Log) Again(ctx context.Context, subscriber string, replay string, of []events.Delivery, committed func([]events.Delivery)) error
func (*Log) Append(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error
func (*Log) AppendLast(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error
func (*Log) Backlog(ctx context.Context) (backlog []events.Backlog, err error)
func (*Log) CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (n int, err error)
func (*Log) Checkpoint(ctx context.Context, name string) (after string, err error)
func (*Log) Claim(ctx context.Context, r events.Receipt, holder string, during time.Duration) (mine bool, err error)
func (*Log) CountTimers(ctx context.Context, most int) (n int, next time.Time, err error)
func (*Log) Delivered(ctx context.Context, subscriber string, after string, since time.Time, limit int) (done []events.Delivery, err error)
func (*Log) Drop(ctx context.Context, f events.Filter) (dropped []int64, err error)
func (*Log) DropOldest(ctx context.Context, subscriber string, after int64, limit int) (oldest []events.Delivery, err error)
func (*Log) DropTimer(ctx context.Context, topic string, key string) (bool, error)
func (*Log) DueTimers(ctx context.Context, by time.Time, limit int) (due []events.Timer, next time.Time, err error)
func (*Log) Enlist(ctx context.Context, node string, during time.Duration) (relays []string, changes int64, err error)
func (*Log) Epoch(ctx context.Context) (epoch string, err error)
func (*Log) Event(ctx context.Context, id string) (*events.Event, error)
func (*Log) Fire(ctx context.Context, due []events.Timer, fn func(context.Context, events.Timer) error) error
func (*Log) Forget(ctx context.Context, before time.Time, limit int) (int, error)
func (*Log) ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
func (*Log) Gaps(ctx context.Context) (gaps []events.Gap, err error)
func (*Log) Handled(ctx context.Context, subscriber string, after string, limit int) (ids []string, err error)
func (*Log) Has(ctx context.Context, r events.Receipt) (has bool, err error)
func (*Log) Heard(ctx context.Context, subscriber string, gaps []events.Gap, limit int) (keys []string, err error)
func (*Log) Heartbeat(ctx context.Context, node string, during time.Duration) (h events.Heartbeat, err error)
func (*Log) Lacks(ctx context.Context, subscriber string, topics []string) (lacks bool, err error)
func (*Log) LastID(ctx context.Context) (id int64, err error)
func (*Log) Latest(ctx context.Context, subscriber string) (event string, err error)
func (*Log) List(ctx context.Context, f events.Filter) (entries []events.Entry, err error)
func (*Log) Listen(ctx context.Context, subscriber string, topic string) (since time.Time, err error)
func (*Log) Load(ctx context.Context, deliveries []*events.Delivery) error
func (*Log) Mine(ctx context.Context, subscriber string, parts []int64, after int64, limit int) (page events.Page, err error)
func (*Log) Missed(ctx context.Context, subscriber string, ids []string) (missed []string, err error)
func (*Log) MoveTimer(ctx context.Context, topic string, key string, due time.Time) (was bool, err error)
func (*Log) Next(ctx context.Context, subscriber string, keys []string) (events.Page, error)
func (*Log) Once(ctx context.Context, r events.Receipt, fn func(context.Context) error) (ran bool, err error)
func (*Log) OnceEach(ctx context.Context, effects []*events.Effect) error
func (*Log) Open(ctx context.Context, after int64, limit int) (open []events.Delivery, err error)
func (*Log) Poll(ctx context.Context, p events.Poll) (open []events.Delivery, revision events.Revision, err error)
func (*Log) Ports() *events.Ports
func (*Log) Rejoin(ctx context.Context, subscriber string, topic string, maxAbsence time.Duration) (since time.Time, missed time.Time, err error)
func (*Log) Replay(ctx context.Context, subscriber string, replay string, topics []string, f events.Filter, committed func([]events.Delivery)) (n int, err error)
func (*Log) Resume(ctx context.Context) error
func (*Log) Retry(ctx context.Context, f events.Filter) (revived []events.Delivery, err error)
func (*Log) Rewind(ctx context.Context, subscriber string, checkpoint string, replay string, gaps []events.Gap, keys []string) error
func (*Log) SetCheckpoint(ctx context.Context, name string, event string, epoch string) error
func (*Log) SetHistory(h events.History)
func (*Log) SetTimer(ctx context.Context, t events.Timer, committed func()) error
func (*Log) Settle(ctx context.Context, outcomes []events.Outcome) error
func (*Log) Shared() bool
func (*Log) Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error)
func (*Log) Store() string
func (*Log) Tail(ctx context.Context, after string, limit int) (tail []events.Event, err error)
func (*Log) Timers(ctx context.Context, topic string, key string, limit int) (set []events.Timer, err error)
func (*Log) Unhear(ctx context.Context, subscriber string, gaps []events.Gap, keys []string) error
func (*Log) Unknown(ctx context.Context, ids []string) (unknown []string, err error)

func New(db *storage.DB) *Log

func NewArrivals(db *storage.DB, log *Log) *Arrivals

type Positions struct {
}

func (*Positions) Floor(ctx context.Context, partition string) (offset int64, savedAt time.Time, err error)
func (*Positions) Save(ctx context.Context, offsets map[string]int64, isStart bool) error

func PrepareRestoredLog(ctx context.Context, db storage.DBTX, now time.Time) (map[string]int64, error)

func Rearm(ctx context.Context, db storage.DBTX, now time.Time) (map[string]int64, error)

func Since(ctx context.Context, db storage.DBTX, from time.Time, fn func(events.Event) error) error

func Summary(ctx context.Context, db storage.DBTX) (map[string]int64, error)
