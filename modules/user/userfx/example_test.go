package userfx_test

import (
	"holon/modules/user"
	"holon/modules/user/userfx"
)

// A user module with a role and a mail subject of the program's own. The module "billing" may set roles.
func ExampleWith() {
	_ = userfx.With(userfx.Options{ // for the list of cmd.Main
		Roles: []string{"subscriber"},
		Texts: func(m user.Mail) user.Mail {
			m.Subject = "[Shop] " + m.Subject
			return m
		},
	}).Grant(user.SetRoles, "billing")
}
