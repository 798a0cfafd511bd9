package rpc

import (
	"context"
	"time"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
	"holon/transport/status"
)

// record is a call on its way into the journal of its request. Without a journal it does nothing.
type record struct {
	journal  *contract.Journal
	measured bool
	// The other fields are set only if the call is measured. A local call has a handler, and a remote one may get a report.
	origin  calltree.Origin
	handler calltree.Handler
	report  []byte
}

// recordIn is called on the caller's goroutine, before the call begins.
func recordIn(ctx context.Context, journal *contract.Journal) record {
	r := record{journal: journal, measured: journal.Measured()}
	if r.measured {
		r.origin = calltree.OriginOf(ctx)
	}
	return r
}

// note adds a call that has ended to its journal.
func (c *call[Req, Resp]) note(r *record, place string, started, took time.Duration, err error) {
	if r.journal == nil {
		return
	}
	b := contract.Branch{
		Call: contract.Call{Method: c.method, Place: place, Took: took, Code: "ok", Caller: c.caller},
		Site: r.origin.Site, Goroutine: r.origin.Goroutine, Served: took,
	}
	if err != nil {
		e := status.From(err)
		b.Code, b.Unavailable = e.Name(), e.Code == status.Unavailable || e.Code == status.DeadlineExceeded
	}
	if place == placeRemote {
		calltree.Read(&b, r.report)
	} else if r.measured {
		b.Inside = r.handler.End()
	}
	r.journal.Add(c.d.epoch.Add(started), b)
}
