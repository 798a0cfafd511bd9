package wiring

import (
	"reflect"

	"go.uber.org/fx"
)

// Shutdowner is an fx.Shutdowner that calls a function. The one of fx can only be watched by taking over the signals of the process.
type Shutdowner func(exitCode int)

// Shutdown passes on the code of fx.ExitCode, or 0.
func (s Shutdowner) Shutdown(options ...fx.ShutdownOption) error {
	code := 0
	for _, o := range options {
		if reflect.TypeOf(o) == reflect.TypeOf(fx.ExitCode(0)) {
			code = int(reflect.ValueOf(o).Int())
		}
	}
	s(code)
	return nil
}
