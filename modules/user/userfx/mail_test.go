package userfx

import (
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/store"
)

func TestMailSettings(t *testing.T) {
	t.Parallel()
	good := MailSettings{SMTP: "smtp.example.com:587", From: "Shop <shop@example.com>", URL: "https://shop.example.com/api"}.withDefaults()
	require.NoError(t, good.validate())
	for want, change := range map[string]func(*MailSettings){
		"mail.smtp must be host:port":   func(s *MailSettings) { s.SMTP = "smtp://shop:sesame@smtp.example.com" },
		"set user.mail.from":            func(s *MailSettings) { s.From = "" },
		"mail.from must be":             func(s *MailSettings) { s.From = "a@example.com\r\nBcc: b@example.com" },
		"set user.mail.url":             func(s *MailSettings) { s.URL, s.ResetPage = "", "https://app.example.com" },
		"mail.url must be a URL":        func(s *MailSettings) { s.URL = "shop.example.com" },
		"mail.url must have no query":   func(s *MailSettings) { s.URL += "?a=b" },
		"mail.reset_page must be a URL": func(s *MailSettings) { s.ResetPage = "/reset" },
		"mail.helo must be a host name": func(s *MailSettings) { s.Helo = "shop\r\nRSET" },
		"mail.per_ip must be":           func(s *MailSettings) { s.PerIP = -1 },
		"or neither":                    func(s *MailSettings) { s.Password = "sesame" },
		"mail.tls must not be none":     func(s *MailSettings) { s.Username, s.Password, s.TLS = "shop", "sesame", "none" },
		"mail.verify must be one of":    func(s *MailSettings) { s.Verify = "true" },
	} {
		s := good
		change(&s)
		require.ErrorContains(t, s.validate(), want)
		require.NotContains(t, s.validate().Error(), "sesame")
	}
	good.Helo = "shop.example.com"
	sender := newSMTP(&Settings{Mail: good}, new(mailer.Client), nil)
	require.Equal(t, good.Helo, sender.(builtInSender).client.Settings.Helo)
}

func TestWhoSendsMail(t *testing.T) {
	t.Parallel()
	const underDev, underRun = true, false
	on := func(inDevelopment bool, s MailSettings, sender user.Sender) (*links.Worker, error) {
		d := workerParams{Core: &core.Core{}, Settings: &Settings{Mail: s}, Node: modules.Node{Ports: new(modules.Ports)}, Sender: sender,
			Client: &mailer.Client{InDevelopment: inDevelopment}}
		if sender != nil {
			d.Options.Sender = func() user.Sender { return sender }
		}
		return d.newWorker()
	}
	c, err := on(underDev, MailSettings{}, nil)
	require.NoError(t, err)
	require.NotNil(t, c)
	c, err = on(underRun, MailSettings{}, nil)
	require.NoError(t, err)
	require.Nil(t, c, "only a node in development writes files")
	_, err = on(underRun, MailSettings{Verify: verifyRequire}, nil)
	require.ErrorContains(t, err, "set smtp.addr")
	_, err = on(underRun, MailSettings{}, builtInSender{})
	require.ErrorContains(t, err, "set user.mail.url")
	_, err = on(underDev, MailSettings{SMTP: "localhost:25"}, builtInSender{})
	require.ErrorContains(t, err, "its own sender")

	// Without a worker, the error of a request names the settings to set.
	log := slog.New(slog.DiscardHandler)
	db, err := storage.New(storage.Params{Module: "user", Dir: t.TempDir(), Migrations: store.Migrations, Log: log})
	require.NoError(t, err)
	queue, err := newMailQueue(db, defaultSettings(), nil, new(mailer.Client), log, prometheus.NewRegistry())
	require.NoError(t, err)
	_, err = links.NewService(queue, nil, nil).RequestReset(t.Context(), user.LinkRequest{Email: "ada@example.com"})
	require.ErrorContains(t, err, "not set up to send mail")
}

func TestDefaultGatewayAddr(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"localhost:9000": "localhost:9000", "[::1]:9000": "[::1]:9000", ":9000": "127.0.0.1:9000", "[::]:9000": "127.0.0.1:9000",
		"127.0.0.1:0": "127.0.0.1:8080", "": "127.0.0.1:8080",
	} {
		require.Equal(t, want, defaultGatewayAddr(setting), setting)
	}
}
