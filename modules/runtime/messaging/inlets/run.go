package inlets

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery"
)

// stopTimeout is how long ModuleInlets.Stop waits for the receivers to close their connections.
const stopTimeout = 5 * time.Second

// ModuleInletsParams holds what is needed to store one module's incoming messages from brokers and webhooks.
type ModuleInletsParams struct {
	// Topics are the topics that the module fills from brokers and webhooks (its Inbound list). Subscribers are the subscribers of all
	// modules of the program.
	Topics      []contract.AnyTopic
	Subscribers []contract.Subscriber
	Outbox      *delivery.Outbox
	Tenants     TenantSources
	// Store records the IDs of the received messages, so that duplicates are recognised. It is nil if Topics is empty.
	Store delivery.ArrivalLog
	// Env is the environment, such as the logger, for the clients of the brokers and webhooks. Each client gets a copy with its own
	// Name.
	Env broker.Env
}

// ModuleInlets receives a module's messages from brokers and webhooks, from one start of the module to its stop. Call Open, Start and
// Stop in this order.
type ModuleInlets struct {
	params    ModuleInletsParams
	receivers []*brokerReceiver
	hooks     []*webhookHandler

	// stop cancels the background goroutines, and running waits for them. stop is nil before Start and after Stop.
	stop    context.CancelFunc
	running sync.WaitGroup
}

// NewModuleInlets prepares one module to receive messages from its brokers and webhooks. The module is the owner of p.Outbox.
// NewModuleInlets reads no files and does not use the network.
func (h *Hub) NewModuleInlets(p ModuleInletsParams) (*ModuleInlets, error) {
	r := &ModuleInlets{params: p}
	writers := make(writersByInlet)
	if len(p.Topics) > 0 {
		p.Outbox.InterceptDeliveries(writers.retryIfParked, writers.convertParked)
	}
	for _, in := range h.inlets {
		if in.Module != r.ModuleName() {
			continue
		}
		env := p.Env
		env.Name, env.Log = in.Name, env.Log.With("inlet", in.Name)
		conv, err := newMessageConverter(in.Inlet, p.Topics, p.Subscribers, env.Log)
		if err != nil {
			return nil, err
		}
		conv.tenants = p.Tenants
		w := &messageWriter{inlet: in, converter: conv, outbox: p.Outbox, store: p.Store, env: env, parkedLog: rate.Sometimes{Interval: time.Minute}}
		writers[in.Name] = w
		if in.Hook != nil {
			r.hooks = append(r.hooks, &webhookHandler{messageWriter: w, unverifiedLog: rate.Sometimes{Interval: time.Minute}, writeLock: make(chan struct{}, 1)})
		} else {
			r.receivers = append(r.receivers, &brokerReceiver{messageWriter: w, hub: h})
		}
	}
	return r, nil
}

// ModuleName returns the name of the module that receives the messages.
func (r *ModuleInlets) ModuleName() string { return r.params.Outbox.Module() }

// WebhookRPCMethods returns the RPC methods by which gateways forward webhook requests, and their handlers. The handlers must not be
// called before Open.
func (r *ModuleInlets) WebhookRPCMethods() (methods []contract.Described, handlers []rpc.Handler) {
	for _, h := range r.hooks {
		m := webhookRPCMethod(h.Inlet)
		methods, handlers = append(methods, m), append(handlers, rpc.Handle(m, h.handle))
	}
	return methods, handlers
}

// Open reads the secrets and certificates that the module's brokers and webhooks need.
func (r *ModuleInlets) Open() (err error) {
	for _, rec := range r.receivers {
		if rec.client, err = rec.Source.Open(rec.env); err != nil {
			return fmt.Errorf("inlet %s: %s: %w", rec.Name, rec.Kind, err)
		}
	}
	for _, h := range r.hooks {
		if h.verify, err = h.Hook.Open(h.env); err != nil {
			return fmt.Errorf("inlet %s: %s: %w", h.Name, h.Kind, err)
		}
	}
	return nil
}

// Start begins to read from the brokers. It also starts the cleanup of the old message IDs that are kept to recognise duplicates. The
// outbox must have been started.
func (r *ModuleInlets) Start() {
	if r.params.Store == nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background()) // the context of the module's start may carry an operator's principal
	r.stop = stop
	var brokerInlets []string
	for _, rec := range r.receivers {
		brokerInlets = append(brokerInlets, rec.Name)
		r.running.Go(func() { rec.run(ctx) })
	}
	r.running.Go(func() { r.params.Outbox.CleanUpArrivals(ctx, r.params.Store, brokerInlets) })
	for _, h := range r.hooks {
		h.setState(stateReceiving, "")
	}
}

// Stop stops reading from the brokers. It waits at most stopTimeout for their clients to disconnect. It does not stop the webhooks:
// they receive requests until the module's RPC methods are unregistered.
func (r *ModuleInlets) Stop() {
	if r.stop == nil {
		return
	}
	r.stop()
	r.stop = nil
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		r.running.Wait()
	}()
	select {
	case <-stopped:
	case <-time.After(stopTimeout):
		r.params.Env.Log.Warn("an inlet has not closed its connection in time; the module stops anyway", "waited", stopTimeout)
	}
	for _, rec := range r.receivers {
		rec.setState(statePaused, reasonNotRunning)
	}
	for _, h := range r.hooks {
		h.setState(statePaused, reasonNotRunning)
	}
}
