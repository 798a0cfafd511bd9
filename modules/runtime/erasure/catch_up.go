package erasure

import (
	"context"
	"slices"
	"time"

	"holon/modules/runtime/erasure/records"
	"holon/transport/contract"
	"holon/transport/runtime/wake"
)

const (
	// catchUpTimeout is how long a starting module waits for the records of the others.
	catchUpTimeout = 2 * time.Second
	// compareInterval is the time between two comparisons with all modules. They find an erasure that a node of an earlier release has not
	// sent to a new module.
	compareInterval = 5 * time.Minute
)

// CatchUp learns the erasures that the module lacks, from the modules that respond soon. After Start, it keeps trying the others.
func (p *Participant) CatchUp(ctx context.Context) { p.compare(ctx, catchUpTimeout) }

func (p *Participant) keepComparing(ctx context.Context) {
	for retries := 0; ; retries++ {
		delay := retryBackoff.Delay(retries)
		if len(p.uncompared) == 0 {
			p.uncompared = p.otherModules()
			delay = compareInterval
		}
		if wake.Sleep(ctx, wake.Jitter(delay)) != nil {
			return
		}
		p.compare(ctx, requestTimeout)
	}
}

// compare learns the erasures of the modules in p.uncompared, and leaves those there that have not responded in time. If their
// records are the same as this module's, it uses no database.
func (p *Participant) compare(ctx context.Context, timeout time.Duration) {
	listCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	checksum := p.memory.sharedChecksum()
	lists := forEachModule(p.uncompared, func(module string) result {
		return p.hub.list(listCtx, contract.Caller(p.module), module, checksum)
	})
	var news []records.Erasure
	var unreached []string
	for _, list := range lists {
		if list.err != nil {
			unreached = append(unreached, list.module)
		}
		for _, e := range list.Entries {
			if known := p.memory.record(e.Tenant).Erasure; known.Merge(e.Erasure) != known {
				news = append(news, e.Erasure)
			}
		}
	}
	if news != nil {
		if err := p.reload(ctx, news...); err != nil {
			p.log.Warn("cannot record the erasures that other modules know, trying again", "err", err)
			return
		}
	}
	p.uncompared = unreached
}

func (p *Participant) otherModules() []string {
	return slices.DeleteFunc(slices.Clone(p.hub.modules), func(module string) bool { return module == p.module })
}
