package mesh

import (
	"sync"

	"github.com/go-kit/kit/sd"

	"holon/transport/balance"
)

// Instance is an http.Handler module on another node.
type Instance struct {
	balance.Instance

	// Version is the module's own.
	Version string
}

// Follow tells where a module runs on other nodes, soon after the call and after each change, from one goroutine. Stop returns
// when tell is not called any more.
func (n *Node) Follow(module string, tell func([]Instance)) (stop func()) {
	events := make(chan sd.Event, 1)
	var following sync.WaitGroup
	following.Go(func() {
		for e := range events {
			if e.Err == nil { // else what was known last may still be there
				tell(n.others(module, e.Instances))
			}
		}
	})
	instancer := n.params.Instancer(module)
	instancer.Register(events)
	return sync.OnceFunc(func() {
		instancer.Deregister(events)
		close(events)
		following.Wait()
	})
}

// others reads what an instancer says, and leaves this node out.
func (n *Node) others(module string, instances []string) (found []Instance) {
	for _, text := range instances {
		// Remote follows the same instancer, and logs what cannot be read.
		if in, err := balance.Parse(text); err == nil && in.Node() != n.params.Name {
			found = append(found, Instance{Instance: in, Version: n.params.Version(module, in)})
		}
	}
	return found
}
