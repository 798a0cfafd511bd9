package userfx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/runtime/work/failingwork"
	"holon/modules/user"
	"holon/modules/user/internal/api"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/sites"
)

// newSender returns the constructor of the module's user.Sender.
func (o Options) newSender() any {
	if o.Sender != nil {
		return wiring.ProvideAs[user.Sender](o.Sender)
	}
	return newSMTP
}

// mailRunner runs the mail worker, if this node can send mail.
type mailRunner struct {
	params workerParams
	stop   func()
}

func newMailRunner(p workerParams) modules.Runner { return &mailRunner{params: p, stop: func() {}} }

func (r *mailRunner) Start(context.Context) error {
	w, err := r.params.newWorker()
	if w != nil {
		r.stop = w.Start()
	}
	return err
}

func (r *mailRunner) Stop() { r.stop() }

// FailingWork implements failingwork.Reporter.
func (r *mailRunner) FailingWork() []failingwork.Work { return r.params.Queue.FailingWork() }

// newSMTP returns the built-in sender, or nil if the node has no mail server. It is also nil if links have no public address, because a
// program may have set the server only for its other modules.
func newSMTP(settings *Settings, shared *mailer.Client, log *slog.Logger) user.Sender {
	sender := builtInSender{client: *shared, log: log}
	if !sender.client.HasServer() || !settings.mailSettings().hasLinkURLs() {
		return nil
	}
	return sender
}

func newMailQueue(db *moduledb.DB, settings *Settings, sender user.Sender, shared *mailer.Client, log *slog.Logger, r prometheus.Registerer,
) (*links.Queue, error) {
	s := settings.Mail.withDefaults()
	// A notice waits in the queue until a node can send it. Only a node that writes mails into files makes none.
	writesFiles := sender == nil && shared.InDevelopment
	return links.NewQueue(db, links.Settings{
		Notify: !writesFiles, Verify: s.Verify != verifyOptional, ResetTTL: s.ResetTTL, VerifyTTL: s.VerifyTTL,
		SendTimeout: shared.Settings.Timeout, MailsPerIP: s.PerIP, SignInPage: s.SignInPage,
	}, log, r, time.Now)
}

func newLinkService(q *links.Queue, c *core.Core) *links.Service {
	return links.NewService(q, c.Addresses, c.Passwords)
}

// workerParams holds the dependencies that determine how a node sends mail. The mail worker is created from them at the module's
// start, when the node's ports are known.
type workerParams struct {
	fx.In

	Options  Options
	Settings *Settings
	Node     modules.Node
	Log      *slog.Logger
	Sender   user.Sender
	Client   *mailer.Client
	Queue    *links.Queue
	Core     *core.Core
	Sites    *sites.Sites
}

// newWorker returns the worker that sends queued mails, or nil if this node cannot send mail. In development, a node that has no mail
// sender writes the mails into files.
func (p workerParams) newWorker() (*links.Worker, error) {
	s, sender := p.Settings.mailSettings(), p.Sender
	builtIn := builtInSender{client: *p.Client, log: p.Log}
	if sender == nil && builtIn.client.HasServer() {
		p.Log.Warn("the user module does not use the mail server, because its links need the public address of the gateway",
			"hint", "set user.url, such as https://shop.example.com")
	}
	switch {
	case sender != nil && !p.Client.InDevelopment && !s.hasLinkURLs():
		return nil, errors.New("links in mails need the public address of the gateway: set user.url, such as https://shop.example.com")
	case sender != nil:
	case p.Client.InDevelopment:
		sender = builtIn.withoutServer()
	case s.Verify != verifyOptional:
		return nil, fmt.Errorf("user.mail.verify is %q, but this node cannot send mail: %s", s.Verify, links.SetupHint)
	default:
		return nil, nil
	}
	base, err := url.Parse(cmp.Or(s.URL, p.Node.LocalURL()))
	if err != nil {
		return nil, fmt.Errorf("the address of links in mails: %w", err)
	}
	prefix := p.Sites.PathPrefix()
	return links.NewWorker(p.Queue, p.Core.Addresses, links.MailComposer{
		ResetPage: cmp.Or(s.ResetPage, prefix+api.ResetPath), VerifyPage: cmp.Or(s.VerifyPage, prefix+api.VerifyPath),
		Origin: base.Scheme + "://" + base.Host, Sites: p.Sites, Rewrite: p.Options.Texts,
	}, sender), nil
}
