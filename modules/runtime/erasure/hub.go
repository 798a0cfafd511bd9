package erasure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
)

// requestTimeout limits one request to a module.
const requestTimeout = 30 * time.Second

// Hub takes a node's requests about erasures to the modules, on this node or on another. Each node has one.
type Hub struct {
	dispatcher *dispatch.Dispatcher
	// tenant has no Name in a program without tenants.
	tenant contract.ContextValueInfo
	// modules names the program's modules that have a database, in order.
	modules []string
	// exporters names those of them whose code can use an Eraser. Only they and operators get rows from another node.
	exporters []string
	// local holds the *Participant of each module on this node that has loaded its records.
	local sync.Map
}

// NewHub returns the hub of a node. modules names the program's modules that have a database, in order, and exporters those that may
// export tenants.
func NewHub(d *dispatch.Dispatcher, tenant contract.ContextValueInfo, modules, exporters []string) *Hub {
	return &Hub{dispatcher: d, tenant: tenant, modules: modules, exporters: exporters}
}

// For returns an eraser that calls in the name of a module, or of contract.Node.
func (h *Hub) For(caller contract.Caller) *Eraser { return &Eraser{hub: h, caller: caller} }

// result is the outcome of a request to one module. The error names the module.
type result struct {
	reply

	module string
	err    error
}

// callAll sends a request to all modules at once.
func (h *Hub) callAll(ctx context.Context, caller contract.Caller, req request) []result {
	return forEachModule(h.modules, func(module string) result { return h.call(ctx, caller, module, req) })
}

func forEachModule(modules []string, do func(module string) result) []result {
	results := make([]result, len(modules))
	var all sync.WaitGroup
	for i, module := range modules {
		all.Go(func() { results[i] = do(module) })
	}
	all.Wait()
	return results
}

// call sends a request to one module. It does not wait for a module that runs nowhere.
func (h *Hub) call(ctx context.Context, caller contract.Caller, module string, req request) result {
	ctx, cancel := context.WithTimeout(callctx.WithEncodedValues(ctx, ""), requestTimeout) // the caller's tenant may be closed
	defer cancel()
	res := result{module: module}
	var err error
	if p, isLocal := h.local.Load(module); isLocal && (req.Operation == opList || h.isServing(module)) { // a list needs only memory
		res.reply = p.(*Participant).serve(ctx, req)
	} else {
		res.reply, err = h.send(ctx, caller, module, req)
	}
	switch {
	case err != nil:
		res.err = unreachableError(module, err)
	case res.Error != nil:
		res.err = status.New(res.Error.Code, res.Error.Reason, "module %s: %s", module, res.Error.Message)
	}
	return res
}

func (h *Hub) isServing(module string) bool {
	select {
	case <-h.dispatcher.For(contract.Caller(module)).Withdrawn():
		return false
	default:
		return true
	}
}

func (h *Hub) send(ctx context.Context, caller contract.Caller, module string, req request) (rep reply, err error) {
	body, err := json.Marshal(req)
	if err != nil {
		return rep, err
	}
	err = h.dispatcher.SendRaw(ctx, "", caller, methodOf(module), body, func(data []byte) error { return json.Unmarshal(data, &rep) })
	return rep, err
}

func unreachableError(module string, cause error) error {
	failure := status.From(cause)
	if failure.Code == status.PermissionDenied {
		return failure
	}
	text := fmt.Sprintf("module %s cannot be reached", module)
	if errors.Is(cause, dispatch.ErrUnknownMethod) {
		text = fmt.Sprintf("module %s runs a release that cannot erase tenants: upgrade it", module)
	}
	return status.New(status.Unavailable, "module_unavailable", "%s", text).WithCause(cause)
}

// list returns all entries of a module, or none if their shared parts have the given checksum. The checksum 0 gets them all.
func (h *Hub) list(ctx context.Context, caller contract.Caller, module string, checksum int64) result {
	var entries []entry
	for req := (request{Operation: opList, Checksum: checksum}); ; {
		res := h.call(ctx, caller, module, req)
		entries = append(entries, res.Entries...)
		if res.err != nil || len(res.Entries) < listPageSize {
			res.Entries = entries
			return res
		}
		req.After = entries[len(entries)-1].Tenant
	}
}
