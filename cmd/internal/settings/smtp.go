package settings

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/program"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/messaging/mailer"
)

// smtpKey returns the top-level key of the mail server's settings. A module named smtp keeps that key for itself.
func (s *Settings) smtpKey() string {
	if s.Program.HasModule("smtp") {
		return "mail_server"
	}
	return "smtp"
}

// smtpSection returns the section of the mail server.
func (s *Settings) smtpSection() loader.Section {
	s.SMTP = mailer.DefaultSettings()
	return loader.Section{Key: s.smtpKey(), Into: &s.SMTP}
}

// movedMailKeys maps each refused key of user.mail to its name in the mail server's section.
var movedMailKeys = map[string]string{
	"user.mail.smtp": "addr", "user.mail.tls": "tls", "user.mail.username": "username", "user.mail.password": "password",
	"user.mail.password_file": "password_file", "user.mail.from": "from", "user.mail.helo": "helo", "user.mail.timeout": "timeout",
}

// movedMailHints returns the advice for each key of movedMailKeys.
func (s *Settings) movedMailHints() map[string]string {
	hints := make(map[string]string)
	for key, name := range movedMailKeys {
		hints[key] = "move its value to " + s.smtpKey() + "." + name + ", or delete it if you do not use it"
	}
	return hints
}

// refuseMovedMailVariables returns an error for each variable that sets one of movedMailKeys. An unknown variable causes only a warning,
// and the node would then send no mails.
func (s *Settings) refuseMovedMailVariables() error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(movedMailKeys)) {
		name := loader.VariableOf(key)
		isSetting := slices.Contains(s.Known(), strings.TrimSuffix(key, "_file")) // a program may have its own module user
		if !isSetting && program.Getenv(s.Sources.Env, name) != "" {
			errs = append(errs, &loader.Error{
				Origin: loader.Origin{Layer: loader.FromEnv, Name: name}, Message: "this program has no setting " + key,
				Hint: "rename the variable to " + loader.VariableOf(s.smtpKey()+"."+movedMailKeys[key]),
			})
		}
	}
	return errors.Join(errs...)
}
