package wiring

import (
	"errors"
	"log/slog"
	"sync"

	"go.uber.org/fx"
	"go.uber.org/fx/fxevent"
)

// Raw makes a part of an option of package fx. Fx reports what such an option provides, but not what it takes.
func Raw(option fx.Option) fx.Option {
	if _, isPart := option.(*part); isPart {
		return option
	}
	return &part{Option: option, rawProvides: sync.OnceValue(func() []string { return providedBy(option) })}
}

// rawModule is the name of the fx.Module in which providedBy tries an option.
const rawModule = "raw"

// providedBy returns the names of the values that an option provides, in the form of [Key.String]. It lets fx register the option's
// constructors, and stops it before it calls any.
func providedBy(option fx.Option) []string {
	defer func() { _ = recover() }() // fx panics on some faulty options, and does so again when their module is wired
	var log provisionLog
	stop := fx.Module("stop", fx.Invoke(func() error { return errors.ErrUnsupported }))
	noFallback := DebugLogger(slog.New(slog.DiscardHandler)) // after a cycle, fx would write to stderr
	fx.New(noFallback, fx.WithLogger(func() fxevent.Logger { return &log }), stop, fx.Module(rawModule, option))
	return log
}

// provisionLog collects the names of the values that are visible in rawModule.
type provisionLog []string

func (l *provisionLog) LogEvent(event fxevent.Event) {
	switch e := event.(type) {
	case *fxevent.Provided:
		if e.ModuleName == rawModule || !e.Private {
			*l = append(*l, e.OutputTypeNames...)
		}
	case *fxevent.Supplied:
		if e.ModuleName == rawModule { // the event does not say whether a nested module keeps the value private
			*l = append(*l, e.TypeName)
		}
	}
}
