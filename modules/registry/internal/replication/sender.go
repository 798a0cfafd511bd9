package replication

import (
	"context"
	"slices"
	"sync"
	"time"

	"holon/modules/registry"
)

// peerSender is what another node has not been told yet.
type peerSender struct {
	Peer
	params *Params
	group  *sync.WaitGroup

	mu sync.Mutex
	// needsFullSync says that it has to be told everything: it is new, or something it was told got lost.
	needsFullSync bool
	records       map[key]queued[registry.Record]
	pulses        map[key]queued[registry.Pulse]
	sending       bool
	// sendingAll says that it is just being told everything.
	sendingAll bool
	// retryAt is until when it is left alone.
	retryAt time.Time
	// sendDone waits for the call under way.
	sendDone sync.WaitGroup
}

type key struct{ service, id string }

// queued is something of a lease with when the lease ends, by this node's clock: it may have to wait until it is told.
type queued[T any] struct {
	value     T
	expiresAt time.Time
}

// enqueue notes what is to be told. Who is told everything anyway needs no list, which so cannot grow while a node is away.
func (p *peerSender) enqueue(records []registry.Record, pulses []registry.Pulse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.needsFullSync && !p.sending {
		return
	}
	if p.records == nil {
		p.records, p.pulses = make(map[key]queued[registry.Record]), make(map[key]queued[registry.Pulse])
	}
	now := time.Now()
	for _, r := range records {
		p.records[key{r.Service, r.ID}] = queued[registry.Record]{r, now.Add(r.Left)}
		delete(p.pulses, key{r.Service, r.ID})
	}
	for _, pulse := range pulses {
		k := key{pulse.Service, pulse.ID}
		if r, ok := p.records[k]; ok { // the record waits, and says this too
			r.expiresAt = now.Add(pulse.Left)
			p.records[k] = r
			continue
		}
		p.pulses[k] = queued[registry.Pulse]{pulse, now.Add(pulse.Left)}
	}
	if len(p.records)+len(p.pulses) > maxQueued {
		p.needsFullSync, p.records, p.pulses = true, nil, nil
	}
}

// maxQueued bounds what is kept for one node; beyond it is told everything.
const maxQueued = 50_000

// startSend begins to tell, where there is something and nobody does it already. The last time, one that did not answer just now
// is not left alone either.
func (p *peerSender) startSend(ctx context.Context, final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sending || !final && time.Now().Before(p.retryAt) || !p.needsFullSync && len(p.records)+len(p.pulses) == 0 {
		return
	}
	p.sending = true
	all, records, pulses := p.needsFullSync, p.records, p.pulses
	p.sendingAll = all
	p.needsFullSync, p.records, p.pulses = false, nil, nil
	p.sendDone.Add(1)
	p.group.Go(func() {
		defer p.sendDone.Done()
		err := p.send(ctx, all, records, pulses)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.sending, p.sendingAll = false, false
		if err != nil {
			p.needsFullSync, p.records, p.pulses = true, nil, nil
			p.retryAt = time.Now().Add(retryDelay)
			p.params.Log.Debug("could not send leases to another registry node", "to", p.Node, "err", err)
		}
	})
}

// send tells everything, or what is new.
func (p *peerSender) send(ctx context.Context, all bool, records map[key]queued[registry.Record], pulses map[key]queued[registry.Pulse]) error {
	if all {
		return p.sendAll(ctx)
	}
	var recordList []registry.Record
	for _, r := range records {
		r.value.Left = time.Until(r.expiresAt)
		recordList = append(recordList, r.value)
	}
	for chunk := range slices.Chunk(recordList, maxRecordsPerCall) {
		if err := p.sync(ctx, registry.SyncRequest{Records: chunk}); err != nil {
			return err
		}
	}
	var pulseList []registry.Pulse
	for _, pulse := range pulses {
		pulse.value.Left = time.Until(pulse.expiresAt)
		pulseList = append(pulseList, pulse.value)
	}
	for chunk := range slices.Chunk(pulseList, maxPulsesPerCall) {
		if err := p.sync(ctx, registry.SyncRequest{Pulses: chunk}); err != nil {
			return err
		}
	}
	return nil
}

func (p *peerSender) sendAll(ctx context.Context) error {
	var service, id string
	for more := true; more; {
		var chunk []registry.Record
		if chunk, more = p.params.Table.Fetch(service, id, maxRecordsPerCall); len(chunk) == 0 {
			return nil
		}
		if err := p.sync(ctx, registry.SyncRequest{Records: chunk}); err != nil {
			return err
		}
		service, id = chunk[len(chunk)-1].Service, chunk[len(chunk)-1].ID
	}
	return nil
}

// sync makes one call, and others with what the node does not have: it may want as many records as there were pulses.
func (p *peerSender) sync(ctx context.Context, r registry.SyncRequest) error {
	reply, err := p.call(ctx, r)
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(reply.Wanted, maxRecordsPerCall) {
		if wanted := p.params.Table.Records(chunk); len(wanted) > 0 {
			if _, err := p.call(ctx, registry.SyncRequest{Records: wanted}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *peerSender) call(ctx context.Context, r registry.SyncRequest) (registry.SyncReply, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return p.params.Sync(ctx, p.Node, r)
}
