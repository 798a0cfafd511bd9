package userfx

import (
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/sites"
	"holon/modules/user/internal/store"
)

func TestMailSettings(t *testing.T) {
	t.Parallel()
	good := MailSettings{URL: "https://shop.example.com/api"}.withDefaults()
	require.NoError(t, good.validate())
	for want, change := range map[string]func(*MailSettings){
		"mail.url must be a URL":        func(s *MailSettings) { s.URL = "shop.example.com" },
		"mail.url must have no query":   func(s *MailSettings) { s.URL += "?a=b" },
		"mail.reset_page must be a URL": func(s *MailSettings) { s.ResetPage = "//shop.example.com/reset" },
		"mail.per_ip must be":           func(s *MailSettings) { s.PerIP = -1 },
		"mail.verify must be one of":    func(s *MailSettings) { s.Verify = "true" },
	} {
		s := good
		change(&s)
		require.ErrorContains(t, s.validate(), want)
	}
}

func TestWhoSendsMail(t *testing.T) {
	t.Parallel()
	const underDev, underRun = true, false
	on := func(inDevelopment bool, s MailSettings, sender user.Sender) (*links.Worker, error) {
		d := workerParams{Core: &core.Core{}, Settings: &Settings{Mail: s}, Node: modules.Node{Ports: new(kernel.Ports)}, Sender: sender,
			Client: &mailer.Client{InDevelopment: inDevelopment}, Sites: sites.New(sites.Settings{MailURL: s.URL}, nil)}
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
	require.ErrorContains(t, err, "set user.url")
	_, err = on(underRun, MailSettings{ResetPage: "/reset", VerifyPage: "/verify"}, builtInSender{})
	require.ErrorContains(t, err, "set user.url")

	// Without a worker, the error of a request names the settings to set.
	log := slog.New(slog.DiscardHandler)
	db, err := moduledb.New(moduledb.Params{Module: "user", Dir: t.TempDir(), Migrations: store.Migrations, Log: log})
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
		require.Equal(t, "http://"+want, modules.Node{HTTPAddr: setting}.LocalURL(), setting)
	}
}
