package userfx

import "holon/modules"

// Options adapt the user module to a program. Unlike Settings, an operator cannot change them.
type Options struct {
	// Roles are the program's own roles, such as "editor". An account can have these and "admin".
	Roles []string
	// NoRoutes leaves out all HTTP routes of the module. A module of the program can then offer its own sign-up and sign-in,
	// with the methods that Module.Grant gives it.
	NoRoutes bool
}

// With returns the user module with options:
//
//	userfx.With(userfx.Options{NoRoutes: true}).Grant(user.Register, "profile").Grant(user.Login, "profile")
func With(o Options) modules.Module {
	m := declare(o)
	if o.NoRoutes {
		m.Surface = nil
	}
	return m
}
