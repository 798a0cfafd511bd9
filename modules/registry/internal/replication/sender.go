package replication

import (
	"context"
	"slices"
	"sync"
	"time"

	"holon/modules/registry"
)

// peerSender queues the changes for one other node and sends them, with at most one send in flight.
type peerSender struct {
	Peer
	params *Params
	// group tracks the sends to all peers, so that the Replicator can also wait for sends to peers that have left.
	group *sync.WaitGroup

	mu sync.Mutex
	// needsFullSync is true if the whole table must be sent, because the peer is new, a send has failed, or the queue has overflowed.
	needsFullSync bool
	records       map[key]queuedUpdate[registry.Record]
	pulses        map[key]queuedUpdate[registry.Pulse]
	sending       bool
	// sendingAll is true while the whole table is being sent.
	sendingAll bool
	// retryAt is the earliest time for the next send after a failure.
	retryAt time.Time
	// sendDone is used to wait for the send in flight.
	sendDone sync.WaitGroup
}

type key struct{ service, id string }

// queuedUpdate is a lease or heartbeat that waits to be sent to a peer. expiresAt is its deadline by the local clock, from which the
// remaining time is computed at the moment of sending.
type queuedUpdate[T any] struct {
	value     T
	expiresAt time.Time
}

// enqueue queues changed leases and heartbeats for the peer. It queues nothing if the peer is going to receive all leases anyway. The
// queue therefore does not grow while the peer is unreachable.
func (p *peerSender) enqueue(records []registry.Record, heartbeats []registry.Pulse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.needsFullSync && !p.sending {
		return
	}
	if p.records == nil {
		p.records, p.pulses = make(map[key]queuedUpdate[registry.Record]), make(map[key]queuedUpdate[registry.Pulse])
	}
	now := time.Now()
	for _, r := range records {
		p.records[key{r.Service, r.ID}] = queuedUpdate[registry.Record]{r, now.Add(r.Left)}
		delete(p.pulses, key{r.Service, r.ID})
	}
	for _, pulse := range heartbeats {
		k := key{pulse.Service, pulse.ID}
		if r, ok := p.records[k]; ok { // The record is still queued, and can carry the new deadline.
			r.expiresAt = now.Add(pulse.Left)
			p.records[k] = r
			continue
		}
		p.pulses[k] = queuedUpdate[registry.Pulse]{pulse, now.Add(pulse.Left)}
	}
	if len(p.records)+len(p.pulses) > maxQueued {
		p.needsFullSync, p.records, p.pulses = true, nil, nil
	}
}

// maxQueued limits the queue of one peer. Beyond it the queue is dropped, and the whole table is sent.
const maxQueued = 50_000

// startSend sends the queued changes to the peer in the background. It does nothing if the queue is empty or a send is in flight.
// After a failure it also does nothing until retryAt, except for the final send at shutdown.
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

// send sends the whole table to the peer if sendWholeTable is true. Otherwise it sends the given records and heartbeats.
func (p *peerSender) send(ctx context.Context, sendWholeTable bool, records map[key]queuedUpdate[registry.Record], heartbeats map[key]queuedUpdate[registry.Pulse]) error {
	if sendWholeTable {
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
	for _, pulse := range heartbeats {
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

// sync sends one batch of changes to the peer. The peer replies with the leases that it lacks, and sync then sends those leases in
// full, in as many calls as needed.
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
