package delivery_test

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/model"
)

// faultyLog is a log with a hook for each method. If the hook returns an error, the method fails with it.
type faultyLog struct {
	eventLog
	mu                              sync.Mutex
	open, load, save, backlog, tail func() error
	list, event, forget             func() error
	// opened is called after open deliveries were read, before the relay uses them.
	opened func() error
}

// fail sets one of the hooks.
func (f *faultyLog) fail(which *func() error, fn func() error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	*which = fn
}

func (f *faultyLog) callHook(which *func() error) error {
	f.mu.Lock()
	fn := *which
	f.mu.Unlock()
	if fn == nil {
		return nil
	}
	return fn()
}

func (f *faultyLog) Open(ctx context.Context, after int64, limit int) ([]model.Delivery, error) {
	if err := f.callHook(&f.open); err != nil {
		return nil, err
	}
	open, err := f.eventLog.Open(ctx, after, limit)
	return open, errors.Join(err, f.callHook(&f.opened))
}

func (f *faultyLog) Load(ctx context.Context, deliveries []*model.Delivery) error {
	if err := f.callHook(&f.load); err != nil {
		return err
	}
	return f.eventLog.Load(ctx, deliveries)
}

func (f *faultyLog) SaveOutcomes(ctx context.Context, outcomes []model.Outcome) error {
	if err := f.callHook(&f.save); err != nil {
		return err
	}
	return f.eventLog.SaveOutcomes(ctx, outcomes)
}

func (f *faultyLog) Backlog(ctx context.Context) ([]model.Backlog, error) {
	if err := f.callHook(&f.backlog); err != nil {
		return nil, err
	}
	return f.eventLog.Backlog(ctx)
}

func (f *faultyLog) Tail(ctx context.Context, after string, limit int) ([]model.Event, error) {
	if err := f.callHook(&f.tail); err != nil {
		return nil, err
	}
	return f.eventLog.Tail(ctx, after, limit)
}

func (f *faultyLog) List(ctx context.Context, filter model.Filter) ([]model.Entry, error) {
	if err := f.callHook(&f.list); err != nil {
		return nil, err
	}
	return f.eventLog.List(ctx, filter)
}

func (f *faultyLog) Event(ctx context.Context, id string) (*model.Event, error) {
	if err := f.callHook(&f.event); err != nil {
		return nil, err
	}
	return f.eventLog.Event(ctx, id)
}

func (f *faultyLog) Forget(ctx context.Context, before time.Time, limit int) (int, error) {
	if err := f.callHook(&f.forget); err != nil {
		return 0, err
	}
	return f.eventLog.Forget(ctx, before, limit)
}

// publisherFunc adapts a function to a Publisher, whose subscribers have one instance and nothing to report.
type publisherFunc func(topic string, messages ...*message.Message) error

func (w publisherFunc) Publish(topic string, messages ...*message.Message) error {
	return w(topic, messages...)
}

func (publisherFunc) Instances(string) []string { return []string{model.DefaultInstance} }

func (publisherFunc) Since(context.Context, string) (map[string]time.Time, error) {
	return map[string]time.Time{}, nil
}

func (publisherFunc) Query(context.Context, string, model.ReconcileRequest) (model.ReconcileResponse, error) {
	return model.ReconcileResponse{}, nil
}
