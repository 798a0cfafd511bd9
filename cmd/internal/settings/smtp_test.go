package settings_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs"
	"holon/modules"
	"holon/modules/user/userfx"
)

func load(m modules.Module, env ...string) (*settings.Settings, error) {
	return settings.LoadFrom(program.Program{Name: "shop", Modules: []modules.Module{m}}, configs.Sources{File: "none", Env: env})
}

type ownSettings struct {
	Addr string `yaml:"addr" help:"the module's own server"`
}

func moduleWithSettings(name string) modules.Module {
	return modules.Module{Name: name, Settings: func() any { return new(ownSettings) }}
}

func TestSMTPBesideAModulesOwnSettings(t *testing.T) {
	t.Parallel()
	s, err := load(moduleWithSettings("mail"), "HOLON_MAIL_ADDR=own", "HOLON_SMTP_ADDR=mail.invalid:587", "HOLON_SMTP_FROM=a@shop.invalid")
	require.NoError(t, err)
	require.Equal(t, &ownSettings{"own"}, s.Sections["mail"])
	require.Equal(t, "mail.invalid:587", s.Placement().SMTP.Addr)

	s, err = load(moduleWithSettings("smtp"), "HOLON_SMTP_ADDR=own")
	require.NoError(t, err)
	require.Equal(t, &ownSettings{"own"}, s.Sections["smtp"])
	require.Zero(t, s.Placement().SMTP)
}

func TestSMTPErrorsNameTheirSection(t *testing.T) {
	t.Parallel()
	_, err := load(userfx.Module(), "HOLON_SMTP_ADDR=mail.invalid:587")
	require.ErrorContains(t, err, "smtp.addr needs a sender: set smtp.from")
	_, err = load(userfx.Module(), "HOLON_USER_MAIL_SMTP=mail.invalid:587")
	require.ErrorContains(t, err, "user.mail.smtp needs a sender: set user.mail.from")
}

func TestUnusedSMTPSettingsAreReported(t *testing.T) {
	t.Parallel()
	newer := []string{"HOLON_SMTP_ADDR=new.invalid:587", "HOLON_SMTP_FROM=a@shop.invalid"}
	older := []string{"HOLON_USER_MAIL_SMTP=old.invalid:587", "HOLON_USER_MAIL_FROM=a@shop.invalid", "HOLON_USER_MAIL_URL=https://shop.invalid"}
	warnings := func(env []string, more ...string) []string {
		s, err := load(userfx.Module(), append(more, env...)...)
		require.NoError(t, err)
		return s.Warnings
	}
	require.Empty(t, warnings(newer))
	require.Empty(t, warnings(older))
	require.Contains(t, warnings(newer, older...)[0], "user.mail.smtp (env HOLON_USER_MAIL_SMTP) is not used for the mail server, because smtp.addr")
	require.Contains(t, warnings(older, "HOLON_SMTP_PASSWORD=sesame")[0], "smtp.password (env HOLON_SMTP_PASSWORD) is not used for the mail server, because user.mail.smtp")
}
