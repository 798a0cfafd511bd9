package registryfx

import "context"
import "holon/modules/registry/internal/core"
import "holon/modules"

type Desk struct {
}

func (*Desk) Release(ctx context.Context) Released
func (*Desk) State() State

func Module() modules.Module

type Released = core.Released

type Settings struct {
	MaxLeases     int
	GuardMin      int
	AnonymousRead bool
}

func (*Settings) Validate() error

type State = core.State
