// Package defaultmetrics lets a module's constructors use promauto and prometheus.MustRegister. These panic on a second registration,
// but a constructor runs again at each restart of its module. The package is part of holon's machinery.
package defaultmetrics

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/dig"
)

var (
	originalRegisterer = prometheus.DefaultRegisterer
	// registererMu is read-locked while constructors run, and write-locked while prometheus.DefaultRegisterer is replaced.
	registererMu sync.RWMutex
)

// RunReplacingDuplicateCollectors lets constructors register the same metrics again in Prometheus's default registry, as happens when
// a module restarts.
//
// It calls runConstructors. If that panics because a collector is already registered, it wraps prometheus.DefaultRegisterer and
// calls runConstructors again. From then on, MustRegister replaces an equal collector instead of panicking.
//
// The wrapper is installed only when it is needed, because a program may type-assert the default registerer to *prometheus.Registry.
// Calls of this function must not be nested.
func RunReplacingDuplicateCollectors(runConstructors func() error) error {
	retry, err := tryRunConstructors(runConstructors)
	if !retry {
		return err
	}
	registererMu.Lock()
	if r, ok := originalRegisterer.(*prometheus.Registry); ok && prometheus.DefaultRegisterer == originalRegisterer {
		prometheus.DefaultRegisterer = &duplicateReplacingRegistry{Registry: r}
	}
	registererMu.Unlock()
	registererMu.RLock()
	defer registererMu.RUnlock()
	return runConstructors()
}

// tryRunConstructors calls runConstructors. retry is true if the call failed because a Prometheus collector was registered twice, which
// duplicateReplacingRegistry may prevent in a second call. That failure arrives as a panic, or as an error if the app uses
// fx.RecoverFromPanics.
func tryRunConstructors(runConstructors func() error) (retry bool, err error) {
	registererMu.RLock()
	defer registererMu.RUnlock()
	if prometheus.DefaultRegisterer != originalRegisterer { // already wrapped, or the program has set its own registerer
		return false, runConstructors()
	}
	defer func() {
		if r := recover(); r != nil {
			if retry = isAlreadyRegistered(r); !retry {
				panic(r)
			}
		}
	}()
	err = runConstructors()
	recovered, _ := errors.AsType[dig.PanicError](err)
	return isAlreadyRegistered(recovered.Panic), err
}

func isAlreadyRegistered(panicValue any) bool {
	_, ok := panicValue.(prometheus.AlreadyRegisteredError)
	return ok
}

// duplicateReplacingRegistry is a Prometheus registry whose MustRegister does not panic on a duplicate collector, but replaces the old
// collector. Register still returns an error for a duplicate, because its callers can reuse the existing collector.
type duplicateReplacingRegistry struct {
	*prometheus.Registry

	mu sync.Mutex
}

func (r *duplicateReplacingRegistry) MustRegister(collectors ...prometheus.Collector) {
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
