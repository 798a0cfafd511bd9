package settings_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

func load(m modules.Module, env ...string) (*settings.Settings, error) {
	return settings.LoadFrom(program.Program{Name: "shop", Modules: kernel.OpenAll(m)}, loader.Sources{File: "none", Env: env})
}

type ownSettings struct {
	Addr string `yaml:"addr" help:"the module's own server"`
}

func moduleWithSettings(name string) modules.Module {
	return modules.New(contract.Contract{Module: name}, modules.Settings(func() *ownSettings { return new(ownSettings) }))
}

func TestSMTPBesideAModulesOwnSettings(t *testing.T) {
	t.Parallel()
	s, err := load(moduleWithSettings("mail"), "HOLON_MAIL_ADDR=own", "HOLON_SMTP_ADDR=mail.invalid:587", "HOLON_SMTP_FROM=a@shop.invalid")
	require.NoError(t, err)
	require.Equal(t, &ownSettings{"own"}, s.Sections["mail"])
	require.Equal(t, "mail.invalid:587", s.Placement().SMTP.Addr)

	s, err = load(moduleWithSettings("smtp"), "HOLON_SMTP_ADDR=own", "HOLON_MAIL_SERVER_ADDR=mail.invalid:587", "HOLON_MAIL_SERVER_FROM=a@shop.invalid")
	require.NoError(t, err)
	require.Equal(t, &ownSettings{"own"}, s.Sections["smtp"])
	require.Equal(t, "mail.invalid:587", s.Placement().SMTP.Addr)
}

func TestSMTPNeedsASender(t *testing.T) {
	t.Parallel()
	_, err := load(userfx.Module(), "HOLON_SMTP_ADDR=mail.invalid:587")
	require.ErrorContains(t, err, "smtp.addr needs a sender")
}

func TestServerSettingsInUserMailAreRefused(t *testing.T) {
	t.Parallel()
	hintOf := func(err error) string {
		refusal, ok := errors.AsType[*loader.Error](err)
		require.True(t, ok, "%v", err)
		return refusal.Hint
	}
	_, err := load(userfx.Module(), "HOLON_USER_MAIL_SMTP=mail.invalid:587")
	require.Equal(t, "rename the variable to HOLON_SMTP_ADDR", hintOf(err))
	_, err = load(moduleWithSettings("smtp"), "HOLON_USER_MAIL_PASSWORD_FILE=password.txt")
	require.Equal(t, "rename the variable to HOLON_MAIL_SERVER_PASSWORD_FILE", hintOf(err))

	// The release that ran in the data dir before has recorded the key, as a later release would.
	dir := t.TempDir()
	nodeDir := filepath.Join(dir, "nodes", "a")
	require.NoError(t, os.MkdirAll(nodeDir, 0o755))
	record := `{"format": 1, "settings": {"user.mail.smtp": "1.0.0"}}`
	require.NoError(t, os.WriteFile(filepath.Join(nodeDir, settings.KnownSettingsFile), []byte(record), 0o600))
	file := filepath.Join(dir, "shop.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`user: {mail: {smtp: "mail.invalid:587"}}`), 0o600))
	p := program.Program{Name: "shop", Modules: kernel.OpenAll(userfx.Module())}
	_, err = settings.LoadFrom(p, loader.Sources{File: file, Env: []string{"HOLON_DATA_DIR=" + dir}})
	require.Contains(t, hintOf(err), "move its value to smtp.addr")
}
