package userfx

import "holon/modules/user"

// Options adapt the user module to a program. Unlike Settings, an operator cannot change them.
type Options struct {
	// Roles are the program's own roles, such as "editor". An account can have these and "admin".
	Roles []string
	// NoRoutes leaves out all HTTP routes of the module. A module of the program can then offer its own sign-up and sign-in,
	// with the methods that Module.Grant gives it.
	NoRoutes bool
	// Sender replaces the built-in SMTP client. It is a constructor that returns a user.Sender, and may also return an error. It
	// can take what other constructors of the module can, such as a *slog.Logger or an fx.Lifecycle.
	Sender any
	// Texts changes each mail before it is sent. It gets the mail with the built-in Subject and Text, and may set those and HTML.
	Texts func(user.Mail) user.Mail
}
