// Package defaultmetrics lets constructors use promauto and prometheus.MustRegister, although they run more than once in a process.
// Programs need not import it: cmd.Main and modulestest do.
package defaultmetrics

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

var original = prometheus.DefaultRegisterer

// AllowRepeats wraps prometheus.DefaultRegisterer, unless the program has set its own. From then on MustRegister replaces an equal
// collector instead of panicking. Call it before other goroutines use the default registry.
func AllowRepeats() {
	if r, ok := original.(*prometheus.Registry); ok && prometheus.DefaultRegisterer == original {
		prometheus.DefaultRegisterer = &replacing{Registry: r}
	}
}

// replacing leaves Register as it is: its callers may go on with the existing collector, and then all of them share that one.
type replacing struct {
	*prometheus.Registry

	mu sync.Mutex
}

func (r *replacing) MustRegister(all ...prometheus.Collector) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range all {
		err := r.Register(c)
		if again, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
			r.Unregister(again.ExistingCollector)
			err = r.Register(c)
		}
		if err != nil {
			panic(err)
		}
	}
}
