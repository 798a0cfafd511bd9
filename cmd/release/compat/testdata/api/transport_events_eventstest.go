package eventstest

import "context"
import "holon/transport/events"
import "github.com/ThreeDotsLabs/watermill/message"
import "testing"
import "time"

func Edges(t *testing.T, s Setup)

type Features struct {
	Refuses  bool
	Judges   bool
	KeyOrder bool
}

func Machine(t *testing.T, s Setup)

func Path(t *testing.T, s Setup, keys int, versions int)

func Pubsub(t *testing.T, s Setup)

type Setup struct {
	Features
	Pubsub func(t *testing.T) (message.Publisher, message.Subscriber)
	Store  func(t *testing.T, dir string, module string) Store
}

type Store interface {
	Append(ctx context.Context, e *events.Event, subscribers []string, committed func([]events.Delivery)) error
	Backlog(ctx context.Context) ([]events.Backlog, error)
	Close(t *testing.T)
	Drop(ctx context.Context, f events.Filter) ([]int64, error)
	Event(ctx context.Context, id string) (*events.Event, error)
	Forget(ctx context.Context, before time.Time, limit int) (int, error)
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Image(t *testing.T, dir string)
	List(ctx context.Context, f events.Filter) ([]events.Entry, error)
	Load(ctx context.Context, deliveries []*events.Delivery) error
	Once(ctx context.Context, r events.Receipt, fn func(context.Context) error) (ran bool, err error)
	OnceEach(ctx context.Context, effects []*events.Effect) error
	Open(ctx context.Context, after int64, limit int) ([]events.Delivery, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f events.Filter, committed func([]events.Delivery)) (int, error)
	Retry(ctx context.Context, f events.Filter) ([]events.Delivery, error)
	Settle(ctx context.Context, outcomes []events.Outcome) error
	Tail(ctx context.Context, after string, limit int) ([]events.Event, error)
	Update(ctx context.Context, fn func(context.Context) error) error
}
