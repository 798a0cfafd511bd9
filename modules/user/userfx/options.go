package userfx

import "holon/modules/user"

// Options let a program's code customise the user module. They are not part of the configuration, so an operator cannot change them.
type Options struct {
	// Roles are the program's own roles, such as "editor". An account can have these and "admin".
	Roles []string
	// NoRoutes leaves out all HTTP routes of the user module. Another module can then offer its own routes for sign-up and sign-in.
	// The program permits that module to call the necessary methods with Module.Grant.
	NoRoutes bool
	// PageStyle is CSS for the built-in pages, such as the sign-in page. Its rules win over the built-in ones.
	PageStyle string
	// Sender replaces the built-in SMTP client for this module's mails. It is a constructor that returns a user.Sender, and may also
	// return an error. It can take what other constructors of the module can, such as a *slog.Logger or an fx.Lifecycle.
	Sender any
	// Texts customises each mail before it is sent. The function receives the mail with the default Subject and Text. It may change
	// Subject, Text and HTML.
	Texts func(user.Mail) user.Mail
}
