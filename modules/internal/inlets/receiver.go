package inlets

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"holon/modules/broker"
	"holon/transport/wake"
)

const (
	// steadyAfter is how long a connection must last to reset the backoff.
	steadyAfter = 5 * time.Second
	// leaderEvery is how often a receiver looks whether it is its node's turn.
	leaderEvery = 100 * time.Millisecond
)

var (
	// reconnectBackoff spaces the calls of Receive.
	reconnectBackoff = wake.Backoff{Min: 250 * time.Millisecond, Max: 10 * time.Second}
	// writeBackoff spaces the attempts to store a batch.
	writeBackoff = wake.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
)

// receiver keeps a broker.Receiver running while it is this node's turn.
type receiver struct {
	*feed

	hub    *Hub
	client broker.Receiver

	// pause is the last one, and failingSince when the fault began. Both are zero without a fault.
	failures     int
	failingSince time.Time
}

func (r *receiver) run(ctx context.Context) {
	var leader <-chan time.Time
	if !r.client.Shared() {
		leader = time.Tick(leaderEvery)
	}
	// end is nil while nothing is received.
	var end context.CancelFunc
	var turn sync.WaitGroup
	defer turn.Wait()
	for {
		changed := r.hub.changed.Next()
		switch state, reason := r.idle(); {
		case state == "" && end == nil:
			r.set(connecting, "")
			end = r.begin(ctx, &turn)
		case state != "":
			if end != nil {
				end()
				turn.Wait()
				end = nil
			}
			if ctx.Err() == nil { // else the state may be that of the next run
				r.set(state, reason)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-leader:
		}
	}
}

// idle returns the state and the reason if this node must not receive now, and empty texts if it may.
func (r *receiver) idle() (state, reason string) {
	switch {
	case r.hub.draining.Load():
		return paused, "this node is draining (holon undrain)"
	case !r.client.Shared() && !r.outbox.Reads(r.Name):
		return standby, "only one replica of the module receives, and it is not this one"
	}
	return "", ""
}

// begin calls Receive again and again, until ctx ends or the function that it returns is called.
func (r *receiver) begin(ctx context.Context, turn *sync.WaitGroup) context.CancelFunc {
	ctx, end := context.WithCancel(ctx)
	turn.Go(func() {
		for ctx.Err() == nil {
			err := r.connect(ctx)
			if ctx.Err() != nil {
				return
			}
			r.set(failing, err.Error())
			if r.failures == 0 {
				r.failingSince = time.Now()
				r.log.Warn("the inlet cannot receive, and keeps trying", "from", r.from(), "err", err)
			}
			r.failures++
			_ = wake.Sleep(ctx, reconnectBackoff.Delay(r.failures-1)) // the loop checks ctx
		}
	})
	return end
}

// connect calls Receive once, and returns why it has ended.
func (r *receiver) connect(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &sink{feed: r.feed, life: ctx, connected: make(chan struct{}, 1)}
	ended := make(chan error, 1)
	go func() { ended <- r.receive(ctx, s) }()
	var steady <-chan time.Time
	for {
		select {
		case err := <-ended:
			return err
		case <-s.connected:
			if ctx.Err() == nil {
				r.set(receiving, "")
			}
			if steady == nil {
				steady = time.After(steadyAfter)
			}
		case <-steady:
			if r.failures > 0 {
				r.log.Info("the inlet receives again", "after", (time.Since(r.failingSince) - steadyAfter).Round(time.Millisecond))
			}
			r.failures = 0
		}
	}
}

// receive never returns nil.
func (r *receiver) receive(ctx context.Context, s *sink) (err error) {
	defer func() {
		if p := recover(); p != nil {
			if err = fmt.Errorf("the broker's client panicked: %v", p); r.failures == 0 {
				r.log.Error("the client of a broker panicked", "err", err, "stack", string(debug.Stack()))
			}
		}
	}()
	if err := r.client.Receive(ctx, s); err != nil {
		return err
	}
	return errors.New("the connection to the broker has ended")
}

// sink is the broker.Sink of one call of Receive.
type sink struct {
	feed *feed
	// life is the context of that call.
	life      context.Context
	connected chan struct{}
}

// Connected is that of broker.Sink.
func (s *sink) Connected() { wake.Notify(s.connected) }

// Store is that of broker.Sink. It also gives up when Receive has to return, whatever context the client passes.
func (s *sink) Store(ctx context.Context, batch []broker.Message) error {
	if err := s.life.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	left := s.feed.read(batch)
	for failures := 0; ; failures++ {
		var err error
		if left, err = s.feed.write(ctx, left); err == nil {
			return nil
		}
		if err := wake.Sleep(ctx, writeBackoff.Delay(failures)); err != nil {
			return err
		}
	}
}
