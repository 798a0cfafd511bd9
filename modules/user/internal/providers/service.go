package providers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/providers/db"
	"holon/modules/user/internal/providers/idp"
	"holon/modules/user/internal/sites"
	"holon/transport/status"
)

// Params are the dependencies of a Service.
type Params struct {
	Providers []*idp.Client
	// Page finishes a flow. It is a path on the flow's site, or a URL.
	Page    string
	DB      *moduledb.DB
	SignIns *core.SignIns
	Tickets *core.Tickets
	Sites   *sites.Sites
	Log     *slog.Logger
	Now     func() time.Time
}

// Service implements user.Providers.
type Service struct {
	providers []*idp.Client
	page      string
	queries   *moduledb.Queries[*db.Queries]
	signIns   *core.SignIns
	tickets   *core.Tickets
	sites     *sites.Sites
	log       *slog.Logger
	now       func() time.Time
}

// New returns the service. Call it before the database is opened, and also without providers, because stored identities outlast the
// settings.
func New(p Params) *Service {
	s := &Service{providers: p.Providers, page: p.Page, signIns: p.SignIns, tickets: p.Tickets, sites: p.Sites, log: p.Log, now: p.Now}
	s.queries = moduledb.Bind(p.DB, func(_ context.Context, c sqlconn.DBTX) (*db.Queries, error) { return db.New(c), nil })
	p.SignIns.OnPasswordReset(s.unlinkUnproven)
	return s
}

// Start checks the providers' settings, and logs their redirect URIs. It contacts no provider. New does not check them, because commands
// such as "holon new deploy" construct the module without its secrets.
func (s *Service) Start(context.Context) error {
	for _, p := range s.providers {
		if !p.HasSecret() {
			return fmt.Errorf("the provider %s has no client secret: add exactly %[1]s=SECRET to user.provider_secrets, "+
				"which the variable HOLON_USER_PROVIDER_SECRETS can set", p.Name())
		}
		if _, ok := s.sites.Main(); !ok {
			return errors.New("user.providers needs the public address of the site: set user.url, such as https://shop.example.com")
		}
		s.log.Info("users can sign in through a provider", "provider", p.Name(), "redirect_uri", s.redirectURI(p))
	}
	return nil
}

// Stop does nothing, because Start leaves nothing running.
func (s *Service) Stop() {}

// List returns the providers in the order of the settings.
func (s *Service) List() []user.Provider {
	list := make([]user.Provider, len(s.providers))
	for i, p := range s.providers {
		list[i] = user.Provider{Name: p.Name(), Title: p.Title()}
	}
	return list
}

func (s *Service) provider(name string) (*idp.Client, error) {
	for _, p := range s.providers {
		if p.Name() == name {
			return p, nil
		}
	}
	return nil, status.New(status.NotFound, "unknown_provider", "this service has no such provider").
		With(status.DetailHint, "GET /sessions/options lists the providers; the operator sets them in user.providers")
}

func (s *Service) redirectURI(p *idp.Client) string {
	return s.mainOrigin() + s.sites.PathPrefix() + "/sessions/providers/" + p.Name() + "/callback"
}

func (s *Service) mainOrigin() string {
	main, _ := s.sites.Main() // Start has checked it
	return main.Origin
}

// explain logs an error of a provider for the operator, and returns the error for the user.
func (s *Service) explain(ctx context.Context, p *idp.Client, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if refusal, ok := errors.AsType[*idp.Refusal](err); ok {
		return status.New(status.PermissionDenied, "provider_refused", "%s has not signed you in: %s", p.Title(), refusal.Reason).
			With(status.DetailHint, "try again, or sign in another way")
	}
	s.log.WarnContext(ctx, "a sign-in through a provider has failed", "provider", p.Name(), "redirect_uri", s.redirectURI(p), "error", err)
	if errors.Is(err, idp.ErrCodeRefused) {
		return core.ErrInvalidTicket
	}
	return status.New(status.Unavailable, "provider_unavailable", "signing in with %s does not work at the moment", p.Title()).
		With(status.DetailHint, "try again later, or sign in another way; the operator finds the reason in the log")
}
