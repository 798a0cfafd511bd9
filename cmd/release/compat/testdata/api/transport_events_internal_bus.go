package bus

import "bytes"
import "context"
import "holon/transport/contract"
import "github.com/ThreeDotsLabs/watermill/message"
import "holon/transport/events/internal/model"
import "holon/transport/rpc"
import "time"

type Direct struct {
}

func (*Direct) Ask(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error)
func (*Direct) Close() error
func (*Direct) Publish(subscriber string, messages ...*message.Message) error
func (*Direct) Since(ctx context.Context, subscriber string) (map[string]time.Time, error)

type FirstTransport interface {
	CarryFirst(ctx context.Context, subscriber string, batch []byte, onResponse func(response []byte) error) error
}

type InstanceTransport interface {
	CarryTo(ctx context.Context, instance string, subscriber string, batch []byte, onResponse func(response []byte) error) error
	Instances(subscriber string) []string
}

type Local struct {
	_ [0]func() // no ==
}

func (*Local) Ask(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error)
func (*Local) Close() error
func (*Local) Listens(subscriber string, since map[string]time.Time)
func (*Local) Publish(subscriber string, messages ...*message.Message) error
func (*Local) Receive(ctx context.Context, subscriber string, batch []byte, reply *bytes.Buffer) error
func (*Local) ReceiveFrom(ctx context.Context, subscriber string, mayPublishFor func(module string) bool, batch []byte, reply *bytes.Buffer) error
func (*Local) Register(d *rpc.Dispatcher, subscribers []contract.Subscriber) error
func (*Local) Since(_ context.Context, subscriber string) (map[string]time.Time, error)
func (*Local) Subscribe(ctx context.Context, subscriber string) (<-chan *message.Message, error)

type Transport interface {
	Carry(ctx context.Context, subscriber string, batch []byte, onResponse func(response []byte) error) error
}
