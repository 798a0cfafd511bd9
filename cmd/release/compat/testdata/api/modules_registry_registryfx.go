package registryfx

import "context"
import "holon/modules"
import "holon/modules/registry"

type Admin struct {
}

func (*Admin) Release(ctx context.Context) Released
func (*Admin) State() State

type Desk = Admin

func Module() modules.Module

type Released = registry.Released

type Settings struct {
	MaxLeases     int
	GuardMin      int
	AnonymousRead bool
}

func (*Settings) Validate() error

type State = registry.State
