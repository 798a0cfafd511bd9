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
	// stableConnectionAge is how long a connection must last to reset the backoff.
	stableConnectionAge = 5 * time.Second
	// leaderPollInterval is how often a receiver looks whether it is its node's turn.
	leaderPollInterval = 100 * time.Millisecond
)

var (
	// reconnectBackoff spaces the calls of Receive.
	reconnectBackoff = wake.Backoff{Min: 250 * time.Millisecond, Max: 10 * time.Second}
	// writeBackoff spaces the attempts to store a batch.
	writeBackoff = wake.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
)

// receiver keeps a broker.Receiver running while it is this node's turn.
type receiver struct {
	*writer

	hub    *Hub
	client broker.Receiver

	// pause is the last one, and failingSince when the fault began. Both are zero without a fault.
	failures     int
	failingSince time.Time
}

func (r *receiver) run(ctx context.Context) {
	var leaderPoll <-chan time.Time
	if !r.client.Shared() {
		leaderPoll = time.Tick(leaderPollInterval)
	}
	// stopReceiving is nil while nothing is received.
	var stopReceiving context.CancelFunc
	var receiveLoop sync.WaitGroup
	defer receiveLoop.Wait()
	for {
		changed := r.hub.drainingChanged.Next()
		switch state, reason := r.idleState(); {
		case state == "" && stopReceiving == nil:
			r.setState(stateConnecting, "")
			stopReceiving = r.startReceiving(ctx, &receiveLoop)
		case state != "":
			if stopReceiving != nil {
				stopReceiving()
				receiveLoop.Wait()
				stopReceiving = nil
			}
			if ctx.Err() == nil { // else the state may be that of the next run
				r.setState(state, reason)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-leaderPoll:
		}
	}
}

// idleState returns the state and the reason if this node must not receive now, and empty texts if it may.
func (r *receiver) idleState() (state, reason string) {
	switch {
	case r.hub.draining.Load():
		return statePaused, "this node is draining (holon undrain)"
	case !r.client.Shared() && !r.outbox.Reads(r.Name):
		return stateStandby, "only one replica of the module receives, and it is not this one"
	}
	return "", ""
}

// startReceiving calls Receive again and again, until ctx ends or the function that it returns is called.
func (r *receiver) startReceiving(ctx context.Context, receiveLoop *sync.WaitGroup) context.CancelFunc {
	ctx, cancel := context.WithCancel(ctx)
	receiveLoop.Go(func() {
		for ctx.Err() == nil {
			err := r.runConnection(ctx)
			if ctx.Err() != nil {
				return
			}
			r.setState(stateFailing, err.Error())
			if r.failures == 0 {
				r.failingSince = time.Now()
				r.log.Warn("the inlet cannot receive, and keeps trying", "from", r.describeSource(), "err", err)
			}
			r.failures++
			_ = wake.Sleep(ctx, reconnectBackoff.Delay(r.failures-1)) // the loop checks ctx
		}
	})
	return cancel
}

// runConnection calls Receive once, and returns why it has ended.
func (r *receiver) runConnection(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &sink{writer: r.writer, receiveCtx: ctx, connected: make(chan struct{}, 1)}
	ended := make(chan error, 1)
	go func() { ended <- r.callReceive(ctx, s) }()
	var stable <-chan time.Time
	for {
		select {
		case err := <-ended:
			return err
		case <-s.connected:
			if ctx.Err() == nil {
				r.setState(stateReceiving, "")
			}
			if stable == nil {
				stable = time.After(stableConnectionAge)
			}
		case <-stable:
			if r.failures > 0 {
				r.log.Info("the inlet receives again", "after", (time.Since(r.failingSince) - stableConnectionAge).Round(time.Millisecond))
			}
			r.failures = 0
		}
	}
}

// callReceive never returns nil.
func (r *receiver) callReceive(ctx context.Context, s *sink) (err error) {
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
	writer *writer
	// receiveCtx is the context of that call.
	receiveCtx context.Context
	connected  chan struct{}
}

// Connected is that of broker.Sink.
func (s *sink) Connected() { wake.Notify(s.connected) }

// Store is that of broker.Sink. It also gives up when Receive has to return, whatever context the client passes.
func (s *sink) Store(ctx context.Context, batch []broker.Message) error {
	if err := s.receiveCtx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.receiveCtx, cancel)()
	remaining := s.writer.convertBatch(batch)
	for failures := 0; ; failures++ {
		var err error
		if remaining, err = s.writer.write(ctx, remaining); err == nil {
			return nil
		}
		if err := wake.Sleep(ctx, writeBackoff.Delay(failures)); err != nil {
			return err
		}
	}
}
