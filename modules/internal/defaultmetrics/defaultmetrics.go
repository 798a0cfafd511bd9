// Package defaultmetrics lets constructors use promauto and prometheus.MustRegister, although they run more than once in a process.
package defaultmetrics

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/dig"
)

var (
	originalRegisterer = prometheus.DefaultRegisterer
	// registererMu keeps constructors from reading prometheus.DefaultRegisterer while it is replaced.
	registererMu sync.RWMutex
)

// Construct calls wire, which runs constructors. If one of them panics because a collector is registered already, Construct wraps
// prometheus.DefaultRegisterer and calls wire once more. From then on MustRegister replaces an equal collector.
//
// The wrapper comes no sooner because programs may assert that the default is a *prometheus.Registry. Calls must not be nested.
func Construct(wire func() error) error {
	retry, err := tryWire(wire)
	if !retry {
		return err
	}
	registererMu.Lock()
	if r, ok := originalRegisterer.(*prometheus.Registry); ok && prometheus.DefaultRegisterer == originalRegisterer {
		prometheus.DefaultRegisterer = &replacingRegistry{Registry: r}
	}
	registererMu.Unlock()
	registererMu.RLock()
	defer registererMu.RUnlock()
	return wire()
}

// tryWire reports whether wire has failed in a way that the wrapper may prevent. fx returns a panic as an error if it is told to.
func tryWire(wire func() error) (retry bool, err error) {
	registererMu.RLock()
	defer registererMu.RUnlock()
	if prometheus.DefaultRegisterer != originalRegisterer { // it is wrapped, or the program has set its own
		return false, wire()
	}
	defer func() {
		if r := recover(); r != nil {
			if retry = isAlreadyRegistered(r); !retry {
				panic(r)
			}
		}
	}()
	err = wire()
	recovered, _ := errors.AsType[dig.PanicError](err)
	return isAlreadyRegistered(recovered.Panic), err
}

func isAlreadyRegistered(panicValue any) bool {
	_, ok := panicValue.(prometheus.AlreadyRegisteredError)
	return ok
}

// replacingRegistry leaves Register as it is: its callers may go on with the existing collector, and then all of them share that one.
type replacingRegistry struct {
	*prometheus.Registry

	mu sync.Mutex
}

func (r *replacingRegistry) MustRegister(collectors ...prometheus.Collector) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range collectors {
		err := r.Register(c)
		if existing, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
			r.Unregister(existing.ExistingCollector)
			err = r.Register(c)
		}
		if err != nil {
			panic(err)
		}
	}
}
