package mailer

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInvalidSettingsAreRefused(t *testing.T) {
	t.Parallel()
	good := DefaultSettings()
	good.Addr = "smtp.example.com:587"
	good.From = "Shop <shop@example.com>"
	require.NoError(t, good.Validate())
	for want, change := range map[string]func(*Settings){
		"addr must be host:port":   func(s *Settings) { s.Addr = "smtp://shop:sesame@smtp.example.com" },
		"set smtp.from":            func(s *Settings) { s.From = "" },
		"from must be":             func(s *Settings) { s.From = "a@example.com\r\nBcc: b@example.com" },
		"helo must be a host name": func(s *Settings) { s.Helo = "shop\r\nRSET" },
		"or neither":               func(s *Settings) { s.Password = "sesame" },
		"tls must not be none":     func(s *Settings) { s.Username, s.Password, s.TLS = "shop", "sesame", "none" },
	} {
		s := good
		change(&s)
		require.ErrorContains(t, s.Validate(), want)
		require.NotContains(t, s.Validate().Error(), "sesame")
	}
}
