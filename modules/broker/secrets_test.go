package broker_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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

// A shell empties a file before it writes the new secret. A webhook that arrives in between must not be refused.
func TestSecretThatIsWrittenInPlace(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	synctest.Test(t, func(t *testing.T) {
		empty := func() {
			require.NoError(t, os.WriteFile(file, nil, 0o600))
			require.NoError(t, os.Chtimes(file, time.Now(), time.Now()))
		}
		empty()
		var secret string
		var err error
		var reading sync.WaitGroup
		reading.Go(func() { secret, err = broker.Secret("password", "", file) })
		synctest.Wait()
		require.NoError(t, os.WriteFile(file, []byte("next\n"), 0o600))
		reading.Wait()
		require.NoError(t, err)
		require.Equal(t, "next", secret)

		empty()
		_, err = broker.Secret("password", "", file)
		require.ErrorContains(t, err, "is empty")
		began := time.Now()
		_, err = broker.Secret("password", "", file)
		require.ErrorContains(t, err, "is empty")
		require.Zero(t, time.Since(began), "a file that has stayed empty must not delay each request")
	})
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
