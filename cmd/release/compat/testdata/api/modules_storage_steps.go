package steps

import "context"
import "holon/transport/contract"
import "holon/modules/internal/flow"
import "time"

const Abandoned flow.Status = "abandoned"

func Await[E any](r *Run, topic contract.Topic[E], timeout time.Duration) (event E, err error)

func Do[T any](r *Run, name string, step func(context.Context, contract.Once) (T, error), undo Func) (T, error)

const Done flow.Status = "done"

const Dropped flow.Status = "dropped"

var ErrTimeout error

const Failed flow.Status = "failed"

type Flow[In any] struct {
	Name        string
	Key         func(In) string
	Deadline    time.Duration
	Timeout     time.Duration
	Retry       []time.Duration
	Concurrency int
	Keep        time.Duration
}

func (Flow[In]) Cancel(ctx context.Context, s *Store, key string) error
func (Flow[In]) Resume(ctx context.Context, s *Store, key string) error
func (Flow[In]) Start(ctx context.Context, s *Store, input In) (started bool, err error)
func (Flow[In]) State(ctx context.Context, s *Store, key string) (State, error)

type Func = func(ctx context.Context, once contract.Once) error

func NothingToUndo(context.Context, contract.Once) error

const Parked flow.Status = "parked"

type Run struct {
	_ [0]func() // no ==
}

func (*Run) Do(name string, step Func, undo Func) error
func (*Run) Sleep(d time.Duration)
func (*Run) Undo(name string, undo Func)

const Running flow.Status = "running"

type State = flow.State

type Status = flow.Status

type Step = flow.Step

type Store struct {
	_ [0]func() // no ==
}

const Undoing flow.Status = "undoing"

const Undone flow.Status = "undone"

const Waiting flow.Status = "waiting"
