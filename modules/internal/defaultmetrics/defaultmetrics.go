// Package defaultmetrics lets constructors use promauto and prometheus.MustRegister, although they run more than once in a process.
package defaultmetrics

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/dig"
)

var (
	original = prometheus.DefaultRegisterer
	// constructing keeps constructors from reading prometheus.DefaultRegisterer while it is replaced.
	constructing sync.RWMutex
)

// Construct calls wire, which runs constructors. If one of them panics because a collector is registered already, Construct wraps
// prometheus.DefaultRegisterer and calls wire once more. From then on MustRegister replaces an equal collector.
//
// The wrapper comes no sooner because programs may assert that the default is a *prometheus.Registry. Calls must not be nested.
func Construct(wire func() error) error {
	again, err := attempt(wire)
	if !again {
		return err
	}
	constructing.Lock()
	if r, ok := original.(*prometheus.Registry); ok && prometheus.DefaultRegisterer == original {
		prometheus.DefaultRegisterer = &replacing{Registry: r}
	}
	constructing.Unlock()
	constructing.RLock()
	defer constructing.RUnlock()
	return wire()
}

// attempt reports whether wire has failed in a way that the wrapper may prevent. fx returns a panic as an error if it is told to.
func attempt(wire func() error) (again bool, err error) {
	constructing.RLock()
	defer constructing.RUnlock()
	if prometheus.DefaultRegisterer != original { // it is wrapped, or the program has set its own
		return false, wire()
	}
	defer func() {
		if r := recover(); r != nil {
			if again = isRepeat(r); !again {
				panic(r)
			}
		}
	}()
	err = wire()
	recovered, _ := errors.AsType[dig.PanicError](err)
	return isRepeat(recovered.Panic), err
}

func isRepeat(panicked any) bool {
	_, is := panicked.(prometheus.AlreadyRegisteredError)
	return is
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
