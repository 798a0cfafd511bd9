package inlets

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"holon/modules/broker"
	"holon/transport/runtime/wake"
)

const (
	// stableConnectionAge is how long a connection must last before reconnectBackoff starts again from its minimum.
	stableConnectionAge = 5 * time.Second
	// leaderPollInterval is how often each replica of a module checks whether it should read from a broker. It applies only to brokers
	// that allow a single reader.
	leaderPollInterval = 100 * time.Millisecond
)

var (
	// reconnectBackoff is the delay before reconnecting to a broker after the connection has ended.
	reconnectBackoff = wake.Backoff{Min: 250 * time.Millisecond, Max: 10 * time.Second}
	// writeBackoff is the delay after a failed attempt to store a batch.
	writeBackoff = wake.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
)

// brokerReceiver keeps a broker's client connected for as long as this node should read messages from that broker.
type brokerReceiver struct {
	*messageWriter

	hub    *Hub
	client broker.Receiver

	// failures counts the failed connections to the broker. It is reset when a connection stays up for stableConnectionAge.
	// failingSince is the time of the first counted failure.
	failures     int
	failingSince time.Time
}

// run reads from the broker until ctx ends. It pauses while the node drains, and while another replica is the only one that may read.
func (r *brokerReceiver) run(ctx context.Context) {
	var leaderPoll <-chan time.Time
	if !r.client.Shared() {
		leaderPoll = time.Tick(leaderPollInterval)
	}
	// stopReceiving is nil while the receive loop is not running.
	var stopReceiving context.CancelFunc
	var receiveLoop sync.WaitGroup
	defer receiveLoop.Wait()
	for {
		changed := r.hub.drainingChanged.Next()
		switch state, reason := r.reasonNotToReceive(); {
		case state == "" && stopReceiving == nil:
			r.setState(stateConnecting, "")
			stopReceiving = r.startReceiving(ctx, &receiveLoop)
		case state != "":
			if stopReceiving != nil {
				stopReceiving()
				receiveLoop.Wait()
				stopReceiving = nil
			}
			if ctx.Err() == nil { // after ctx has ended, the module's next run may own the state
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

// reasonNotToReceive returns why this node must not read from the broker now, as a state and a reason for operators. Both are empty if
// the node may read.
func (r *brokerReceiver) reasonNotToReceive() (state, reason string) {
	switch {
	case r.hub.draining.Load():
		return statePaused, "this node is draining (holon undrain)"
	case !r.client.Shared() && !r.outbox.ReadsInlet(r.Name):
		return stateStandby, "only one replica of the module receives, and it is not this one"
	}
	return "", ""
}

// startReceiving starts a goroutine that connects to the broker, and reconnects with backoff. The goroutine stops when ctx ends or the
// returned function is called.
func (r *brokerReceiver) startReceiving(ctx context.Context, receiveLoop *sync.WaitGroup) context.CancelFunc {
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
				r.env.Log.Warn("the inlet cannot receive, and keeps trying", "from", r.describeSource(), "err", err)
			}
			r.failures++
			_ = wake.Sleep(ctx, reconnectBackoff.Delay(r.failures-1)) // the loop's condition checks ctx
		}
	})
	return cancel
}

// runConnection receives messages over one connection to the broker, and returns the error that ended the connection. Meanwhile it
// updates the state that operators see. Once the connection has been stable for a while, it resets the reconnect backoff.
func (r *brokerReceiver) runConnection(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &brokerSink{writer: r.messageWriter, receiveCtx: ctx, connected: make(chan struct{}, 1)}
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
				r.env.Log.Info("the inlet receives again", "after", (time.Since(r.failingSince) - stableConnectionAge).Round(time.Millisecond))
			}
			r.failures = 0
		}
	}
}

// callReceive runs the broker client's Receive method until it ends. The result is never nil: callReceive converts a panic, and a
// return without an error, to an error.
func (r *brokerReceiver) callReceive(ctx context.Context, s *brokerSink) (err error) {
	defer func() {
		if p := recover(); p != nil {
			if err = fmt.Errorf("the broker's client panicked: %v", p); r.failures == 0 {
				r.env.Log.Error("the client of a broker panicked", "err", err, "stack", string(debug.Stack()))
			}
		}
	}()
	if err := r.client.Receive(ctx, s); err != nil {
		return err
	}
	return errors.New("the connection to the broker has ended")
}

// brokerSink stores the messages that a broker's client receives. Each connection to the broker gets a new brokerSink.
type brokerSink struct {
	writer *messageWriter
	// receiveCtx is the context with which the broker's client receives messages on this connection.
	receiveCtx context.Context
	connected  chan struct{}
}

// Connected is called by the broker's client when its connection is up. It notifies the goroutine that reports the connection's state.
func (s *brokerSink) Connected() { wake.Notify(s.connected) }

// Store stores a batch of messages from the broker, and retries until it succeeds. It gives up when ctx ends. It also gives up when
// the connection's own context ends, because the broker's client may pass an unrelated ctx.
func (s *brokerSink) Store(ctx context.Context, batch []broker.Message) error {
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
