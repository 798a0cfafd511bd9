package broker_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
)

func TestSecret(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("\uFEFFopen sesame\r\n"), 0o600))
	secret, err := broker.Secret("password", "", file)
	require.NoError(t, err)
	require.Equal(t, "open sesame", secret)

	_, err = broker.Secret("password", "hunter2", file)
	require.EqualError(t, err, "password and password_file are both set: remove one of them")
	_, err = broker.Secret("password", "", "hunter2")
	require.ErrorContains(t, err, "password_file: there is no such file")
	require.NotContains(t, err.Error(), "hunter2")
}

func TestTLSNamesTheBadSetting(t *testing.T) {
	t.Parallel()
	text := filepath.Join(t.TempDir(), "text")
	require.NoError(t, os.WriteFile(text, []byte("no PEM"), 0o600))
	for settings, want := range map[broker.TLS]string{
		{CAFile: text + ".missing"}:     "tls.ca_file: open ",
		{CAFile: text}:                  "has no certificate",
		{CertFile: text}:                "set both, or neither",
		{CertFile: text, KeyFile: text}: "tls.cert_file and tls.key_file: ",
	} {
		_, err := settings.Config(broker.Env{})
		require.ErrorContains(t, err, want)
	}
}
