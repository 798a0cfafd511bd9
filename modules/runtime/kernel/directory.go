package kernel

import (
	"fmt"
	"reflect"

	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/http/httpapi"
)

// Directory returns the options for Module.Routes that give a directory of tenants to the gateway. constructor returns a D, and adapt
// removes its type parameter. If the directory is a [Runner], it starts and stops with the gateway.
func Directory[D any](constructor any, adapt func(D) *httpapi.TenantDirectory) (fx.Option, error) {
	t, want := reflect.TypeOf(constructor), reflect.TypeFor[D]()
	if wiring.IsNil(constructor) || t.Kind() != reflect.Func || t.NumOut() == 0 || !t.Out(0).Implements(want) {
		return nil, fmt.Errorf("modules.TenantDirectory takes a constructor that returns a %s, not a %T", want, constructor)
	}
	surface := func(module enclosingModuleName, directory D) (httpapi.Surface, error) {
		if any(directory) == nil {
			return httpapi.Surface{}, fmt.Errorf("module %q: the constructor of modules.TenantDirectory has returned nil", module)
		}
		return httpapi.Surface{Module: string(module), Directory: adapt(directory)}, nil
	}
	runners := func(directory D) []moduleRunner {
		if runner, ok := any(directory).(Runner); ok {
			return []moduleRunner{{module: gatewayModule, Runner: runner}}
		}
		return nil
	}
	return wiring.List(wiring.ProvideAs[D](constructor), wiring.Contribute(Routes, surface),
		wiring.ProvideToGroup("runners,flatten", runners)), nil
}

// validateDirectories rejects a program with several directories of tenants.
func validateDirectories(all []Module) error {
	var owners []string
	for _, m := range all {
		for range m.Tenants.Directories {
			owners = append(owners, m.Name)
		}
	}
	if len(owners) > 1 {
		return fmt.Errorf("modules %q and %q both have modules.TenantDirectory, but a program has one directory: remove the other",
			owners[0], owners[1])
	}
	return nil
}
