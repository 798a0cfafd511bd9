package settings

import (
	"holon/configs"
	"holon/modules"
)

// smtpKey is the top-level key of the mail server's settings.
const smtpKey = "smtp"

// smtpSections returns the section of the mail server. A module named smtp keeps that key for itself, so the result is then empty.
func (s *Settings) smtpSections() []configs.Section {
	if s.Program.HasModule(smtpKey) {
		return nil
	}
	s.SMTP = modules.DefaultSMTPSettings()
	return []configs.Section{{Key: smtpKey, Into: &s.SMTP}}
}

// ignoredSMTPWarnings returns a warning for each setting of the mail server that the user has set to no effect. The sections smtp and
// user.mail can both describe the server, but only one of them applies.
func (s *Settings) ignoredSMTPWarnings() (warnings []string) {
	older, ok := s.Sections["user"].(interface{ SMTP() modules.SMTPSettings })
	if !ok || s.Program.HasModule(smtpKey) {
		return nil
	}
	used := s.SMTP
	ignored := older.SMTP()
	if used.Or(ignored).InUserSection {
		used, ignored = ignored, used
	}
	if used.Addr == "" {
		return nil
	}
	for _, name := range []string{"addr", "tls", "username", "password", "from", "helo", "timeout"} {
		if origin := s.Origin(ignored.Key(name)); origin.Layer != configs.FromDefault {
			warnings = append(warnings, ignored.Key(name)+" ("+origin.String()+") is not used for the mail server, because "+used.Key("addr")+
				" names that server: keep all its settings in the section smtp")
		}
	}
	return warnings
}
