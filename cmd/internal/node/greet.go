package node

import (
	"context"
	"sync"
	"time"
)

// greetFor is how long members have to show their certificates again after a secret was dropped.
const greetFor = 5 * time.Second

// greetAll connects to each member once, so that it shows the certificates that it has now. One that is busy is tried again.
func (w *network) greetAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, greetFor)
	defer cancel()
	var all sync.WaitGroup
	for _, m := range w.cluster.View().Nodes {
		if m.Name == w.node.Name {
			continue
		}
		all.Go(func() {
			for !w.mesh.Probe(ctx, m.Addr, m.Name, m.Boot) {
				select {
				case <-ctx.Done():
					return
				case <-time.After(time.Second):
				}
			}
		})
	}
	all.Wait()
}
