package eventstest

import "context"
import "github.com/ThreeDotsLabs/watermill/message"
import "holon/transport/events/internal/model"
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
	Append(ctx context.Context, e *model.Event, subscribers []string, committed func([]model.Delivery)) error
	Backlog(ctx context.Context) ([]model.Backlog, error)
	Close(t *testing.T)
	Drop(ctx context.Context, f model.Filter) ([]int64, error)
	Event(ctx context.Context, id string) (*model.Event, error)
	Forget(ctx context.Context, before time.Time, limit int) (int, error)
	ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error)
	Image(t *testing.T, dir string)
	List(ctx context.Context, f model.Filter) ([]model.Entry, error)
	Load(ctx context.Context, deliveries []*model.Delivery) error
	Once(ctx context.Context, r model.Receipt, fn func(context.Context) error) (ran bool, err error)
	OnceEach(ctx context.Context, effects []*model.Effect) error
	Open(ctx context.Context, after int64, limit int) ([]model.Delivery, error)
	Replay(ctx context.Context, subscriber string, replay string, topics []string, f model.Filter, committed func([]model.Delivery)) (int, error)
	Retry(ctx context.Context, f model.Filter) ([]model.Delivery, error)
	Settle(ctx context.Context, outcomes []model.Outcome) error
	Tail(ctx context.Context, after string, limit int) ([]model.Event, error)
	Update(ctx context.Context, fn func(context.Context) error) error
}
