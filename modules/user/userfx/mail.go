package userfx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/internal/api"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/mailer"
)

// mailOffer wires links and mail into the module's Offer.
func mailOffer(o Options) fx.Option {
	var sender any = newSMTP
	if o.Sender != nil {
		sender = fx.Annotate(o.Sender, fx.As(new(user.Sender)))
	}
	return fx.Options(
		fx.Provide(fx.Private, sender, newQueue, newLinks),
		fx.Invoke(func(life fx.Lifecycle, d delivery) {
			stop := func() {}
			life.Append(fx.StartStopHook(func(context.Context) error {
				c, err := d.courier()
				if c != nil {
					stop = c.Start()
				}
				return err
			}, func() { stop() }))
		}),
	)
}

// newSMTP returns nil where no server is set.
func newSMTP(settings *Settings, n modules.Node) (user.Sender, error) {
	s := settings.Mail.filled()
	from, err := s.from()
	if err != nil || s.SMTP == "" {
		return nil, err
	}
	return &mailer.SMTP{Addr: s.SMTP, Security: s.security(), Roots: n.Roots, Username: s.Username, Password: s.Password, From: from}, nil
}

func newQueue(db *storage.DB, settings *Settings, sender user.Sender, log *slog.Logger, r prometheus.Registerer) (*links.Queue, error) {
	s := settings.Mail.filled()
	return links.NewQueue(db, links.Settings{
		Notify: sender != nil, Verify: s.Verify != verifyOptional, ResetTTL: s.ResetTTL, VerifyTTL: s.VerifyTTL,
	}, log, r, time.Now)
}

func newLinks(q *links.Queue, c *core.Core) *links.Service {
	return links.NewService(q, c.Addresses, c.Passwords)
}

// delivery decides how a node sends mail. It does so at the start, when the node's ports are known.
type delivery struct {
	fx.In

	Options  Options
	Settings *Settings
	Node     modules.Node
	Log      *slog.Logger
	Sender   user.Sender
	Queue    *links.Queue
	Core     *core.Core
}

// courier returns nil for a node that sends no mail.
func (d delivery) courier() (*links.Courier, error) {
	s, sender, ports := d.Settings.Mail.filled(), d.Sender, d.Node.Ports.All()
	switch local := onLoopback(ports); {
	case d.Options.Sender != nil && s.SMTP != "":
		return nil, errors.New("user.mail.smtp has no effect, because this program has its own sender: remove the setting")
	case sender != nil && !local && !s.hasPages():
		return nil, errors.New("links in mails need the public address of the gateway: set user.mail.url, such as https://shop.example.com")
	case sender != nil:
	case local:
		from, err := s.from()
		if err != nil {
			return nil, err
		}
		sender = &mailer.Folder{Dir: filepath.Join(d.Node.DataDir, "mail"), From: from, Log: d.Log}
	case s.Verify != verifyOptional:
		return nil, fmt.Errorf("user.mail.verify is %q, but this node cannot send mail: %s", s.Verify, links.HowToSetUp)
	default:
		return nil, nil
	}
	base := strings.TrimRight(cmp.Or(s.URL, "http://"+cmp.Or(ports["http"], gatewayAt(d.Node.HTTPAddr))), "/")
	return links.NewCourier(d.Queue, d.Core.Addresses, links.Texts{
		ResetPage: cmp.Or(s.ResetPage, base+api.ResetPath), VerifyPage: cmp.Or(s.VerifyPage, base+api.VerifyPath), Rewrite: d.Options.Texts,
	}, sender), nil
}

// gatewayAt returns the address at which a node without a gateway assumes one: on this machine, at the port of http.addr.
func gatewayAt(httpAddr string) string {
	host, port, err := net.SplitHostPort(httpAddr)
	if err != nil || port == "0" {
		host, port = "", "8080"
	}
	if !isLoopback(host) {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// onLoopback reports whether no other machine can connect to the node. A Unix socket has no host.
func onLoopback(ports map[string]string) bool {
	for _, addr := range ports {
		if host, _, err := net.SplitHostPort(addr); err == nil && !isLoopback(host) {
			return false
		}
	}
	return true
}
