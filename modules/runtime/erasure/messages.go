package erasure

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"holon/modules/runtime/erasure/records"
	"holon/transport/contract"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// methodOf returns the name of the raw method that takes a module's requests. Its "#" keeps it apart from the methods of contracts.
func methodOf(module string) string { return module + ".tenants#erasure" }

// operation says what a request asks of a module. The names, and the JSON of the types below, are sent to other nodes.
type operation string

const (
	// opCheck fails if the module could not erase a tenant. The reply has Entry and HasRows.
	opCheck operation = "check"
	// opMerge merges the request's Erasure into the module's record, and replies with Entry. An erasure that does not exist only reads.
	opMerge operation = "merge"
	// opList replies with the Entries of the tenants after After. It leaves them out if the request has the module's own Checksum.
	opList operation = "list"
	// opExport replies with Lines, and with Next unless they are the module's last.
	opExport operation = "export"
)

type request struct {
	Operation operation       `json:"op"`
	Erasure   records.Erasure `json:"erasure,omitzero"`
	After     string          `json:"after,omitempty"`
	Checksum  int64           `json:"checksum,omitempty"`
	Position  Position        `json:"position,omitzero"`
}

type reply struct {
	// Error is a part of the reply, because a failed call would count against the node's other calls.
	Error   *status.Error `json:"error,omitempty"`
	Entry   entry         `json:"entry,omitzero"`
	HasRows bool          `json:"has_rows,omitempty"`
	Entries []entry       `json:"entries,omitempty"`
	Lines   []byte        `json:"lines,omitempty"`
	Next    Position      `json:"next,omitzero"`
}

// entry is a module's record, with a sentence about the step that the module does or waits for. The sentence may be empty.
type entry struct {
	records.Record

	Activity string `json:"activity,omitempty"`
}

// listPageSize limits the entries of a reply.
const listPageSize = 1000

// Register lets other nodes send requests to the module while it serves.
func (p *Participant) Register() error {
	return p.hub.dispatcher.HandleRaw(methodOf(p.module), p.receive)
}

// receive serves a request from another node, which must be an operator's, or run a module that takes part. Each such module may send
// any record, because it may be the only one that has it.
func (p *Participant) receive(ctx context.Context, r *wire.Request, out *bytes.Buffer) error {
	if !r.Peer.MayCallAs(r.Caller) {
		return status.New(status.PermissionDenied, "caller_unproved",
			"node %s may not erase or export tenants as %s: its certificate does not name that caller", r.Peer.Node, r.Caller)
	}
	if r.Caller != string(contract.Node) && !slices.Contains(p.hub.modules, r.Caller) {
		return status.New(status.PermissionDenied, "caller_not_allowed",
			"module %s may not erase or export tenants, because it has no database in the release of module %s", r.Caller, p.module)
	}
	var req request
	if err := json.Unmarshal(r.Body, &req); err != nil {
		return status.New(status.Malformed, "", "the request about an erasure cannot be read: %v", err)
	}
	if req.Operation == opExport && r.Caller != string(contract.Node) && !slices.Contains(p.hub.exporters, r.Caller) {
		return status.New(status.PermissionDenied, "caller_not_allowed",
			"module %s may not export tenants, because it takes no *erasure.Eraser in the release of module %s", r.Caller, p.module)
	}
	return json.NewEncoder(out).Encode(p.serve(ctx, req))
}

func (p *Participant) serve(ctx context.Context, req request) reply {
	rep, err := p.perform(ctx, req)
	if err == nil {
		return rep
	}
	failure := status.From(err)
	if failure.Unwrap() != nil { // the cause would not reach another node
		failure = status.New(failure.Code, failure.Reason, "%v", err)
	}
	return reply{Error: failure}
}

func (p *Participant) perform(ctx context.Context, req request) (rep reply, err error) {
	switch req.Operation {
	case opCheck:
		if rep.HasRows, err = p.check(ctx, req.Erasure.Tenant); err != nil {
			return rep, err
		}
		fallthrough
	case opMerge:
		r, err := p.update(ctx, req.Erasure.Tenant, func(r *records.Record) { r.Learn(req.Erasure) })
		rep.Entry = entry{r, p.memory.activity(r.Tenant).text}
		return rep, err
	case opList:
		if req.Checksum == 0 || req.Checksum != p.memory.sharedChecksum() {
			rep.Entries = p.memory.page(req.After, listPageSize)
		}
		return rep, nil
	case opExport:
		rep.Lines, rep.Next, err = p.exportPage(ctx, req.Erasure.Tenant, req.Position)
		return rep, err
	}
	return rep, fmt.Errorf("this release does not know the operation %q", req.Operation)
}
