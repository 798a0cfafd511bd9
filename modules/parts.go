package modules

import (
	"context"
	"slices"
	"time"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
)

// About describes in one sentence what the module is for, without repeating its name. "holon describe" shows the text.
func About(text string) Option {
	return func(m kernel.Module) kernel.Module { m.About = text; return m }
}

// Settings gives the module a section of the configuration. The function defaults returns a new struct with the default values. The
// module's constructors and routes can take a *S, which has the configured values. Package holon/configs describes the struct's tags.
func Settings[S any](defaults func() *S) Option {
	return func(m kernel.Module) kernel.Module {
		if m.Settings != nil || defaults == nil {
			return withError(m, "a module takes modules.Settings once, with a function that returns all its default settings in one struct")
		}
		m.Settings = func() any { return defaults() }
		return m
	}
}

// Serve makes the module serve the methods of its contract. Both arguments are generated: pass NewClient, and Methods[T] for the type T
// that implements the methods.
func Serve(newClient, methods any) Option {
	return func(m kernel.Module) kernel.Module {
		if newClient != nil {
			m.Client = newClient
		}
		return add(m, wiring.Contribute(kernel.Methods, methods))
	}
}

// Uses declares that the module calls another module only if the program includes it. S is an interface of the other module's contract.
// In a program without that module, or with another module of that name, constructors and routes get a nil S.
func Uses[S any](module string) Option {
	return func(m kernel.Module) kernel.Module {
		if !slices.Contains(m.Uses, module) {
			m.Uses = append(slices.Clip(m.Uses), module)
		}
		return withOnDemand(m, kernel.OnDemand{Key: wiring.KeyOf[S](), StandsInFor: module, Constructor: func() (none S) { return none }})
	}
}

// Needs names modules that must start before this module, although none of its constructors takes their client, or only an
// option of fx does. A module that is also named by [Uses] is needed only if the program includes it.
func Needs(names ...string) Option {
	return func(m kernel.Module) kernel.Module {
		m.Needs = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Needs, names))))
		return m
	}
}

// Run adds a background worker, which starts and stops with the module on every node that runs it. The constructor returns a [Runner], or
// nil for none. Several workers start in the order of the parts, and stop in reverse order.
func Run(constructor any) Option { return adding(wiring.Contribute(workers, constructor)) }

var workers = kernel.NewWorkersKind[Runner]()

// Runner is a module's background worker, which [Run] adds. It starts when the database is open and any fx hooks have run, and
// before the module serves calls. Calls wait while a module restarts or moves, so a worker should stop and start quickly.
//
// Start must return within a second, and must clean up if it fails. The context of Start ends when the startup is over, so the
// background work needs a context of its own.
//
// Stop must return when the work has ended, within the module's [StopTimeout].
type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

// Schedules runs jobs at calendar times, like cron. If several nodes run the module, only one of them runs the job each time. The
// constructor returns []schedule.Schedule. The module needs no [Database]: holon then adds one for its record of the runs.
func Schedules(constructor any) Option {
	return adding(wiring.Contribute(kernel.Schedules, constructor))
}

// StopTimeout limits how long the module's watchers, workers and fx hooks may take to stop, all together. The default is 10 s.
//
// When the time is over, the remaining hooks are skipped and the database closes. The error names the module, and a node that was
// stopping exits with 1.
func StopTimeout(limit time.Duration) Option {
	return func(m kernel.Module) kernel.Module { m.StopTimeout = limit; return m }
}
