// Package gatewayfx declares the gateway module and its settings. Put [Module] into a program's list of modules, or use [With] and
// [Options] to adapt the gateway to your own API: see docs/http.md. The other exported names are the operator's settings, and the status
// that holon's own commands read.
package gatewayfx

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/fx"

	"holon/cluster"
	"holon/modules"
	"holon/modules/gateway"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/api"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/registry"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
)

// Module returns the gateway module, which serves the HTTP routes of all modules.
func Module() modules.Module { return With(Options{}) }

// With returns the gateway module, as Module does, but customized by o. A program can set its own token scheme, cookie, authenticator,
// error bodies or title.
func With(o Options) modules.Module {
	return modules.New(gateway.Contract,
		modules.SharedByTenants(),
		newUserModuleClient, newKeyring, newRevocations, newIssuers, newAPIKeys, newAuthenticator, o.authentication(), newCertificateManager,
		modules.About("the public HTTP API of all modules"),
		modules.Settings(defaults),
		modules.Serve(nil, func(c *acme.Manager) []rpc.Handler {
			return []rpc.Handler{rpc.Handle(gateway.Certificates, c.HandlePeerRequest)}
		}),
		modules.Routes(api.AddHealthRoute),
		modules.Uses[registry.Service]("registry"), modules.Uses[user.Service]("user"), modules.Needs("user"), modules.Needs(o.Needs...),
		run[*auth.Keyring](), run[*auth.Revocations](), run[*auth.Issuers](), run[*auth.APIKeys](), run[*edge.Routes](), run[*acme.Manager](),
		// Unlike an application's module, the gateway gives values to its node.
		wiring.Export(o.newEdge, newRecorder, (*Settings).limits, (*acme.Manager).TLSConfig))
}

// run makes the module's value of type R a background worker.
func run[R modules.Runner]() modules.Option {
	return modules.Run(func(r R) modules.Runner { return r })
}

// newUserModuleClient returns the client of the user module, or a stand-in if the program has no such module.
func newUserModuleClient(in struct {
	fx.In

	Users user.Service `optional:"true"`
},
) (edge.Accounts, error) {
	if in.Users != nil {
		return in.Users, nil
	}
	return edge.NewEmptyUserModule()
}

func newKeyring(s edge.Accounts, n modules.Node, settings *Settings, log *slog.Logger) *auth.Keyring {
	return auth.NewKeyring(s, filepath.Join(n.Dir, "keys.json"), settings.KeyRefresh, log, time.Now)
}

func newRevocations(s edge.Accounts, k *auth.Keyring, link rpc.Link, n modules.Node, log *slog.Logger) *auth.Revocations {
	p := auth.RevocationsParams{Keys: k, Path: filepath.Join(n.Dir, "revocations.jsonl"), Log: log, Now: time.Now}
	if _, hasUser := s.(user.Service); hasUser {
		p.List = dispatch.BindBackground(link, user.ListRevocations)
	}
	return auth.NewRevocations(p)
}

func newIssuers(n modules.Node, settings *Settings, log *slog.Logger) (*auth.Issuers, error) {
	return auth.NewIssuers(auth.IssuersParams{
		List: settings.Issuers, Fetch: api.NewJWKSFetcher(n.Roots), Dir: n.Dir, RefreshInterval: settings.IssuerRefresh, Log: log, Now: time.Now,
	})
}

// maxAPIKeyChecks limits the concurrent calls that check API keys with the user module.
const maxAPIKeyChecks = 32

func newAPIKeys(s edge.Accounts, settings *Settings, log *slog.Logger) *auth.APIKeys {
	return auth.NewAPIKeys(auth.APIKeysParams{Users: s, CacheSize: settings.TokenCache, MaxChecks: maxAPIKeyChecks, Log: log, Now: time.Now})
}

func newAuthenticator(k *auth.Keyring, v *auth.Revocations, i *auth.Issuers, p *auth.APIKeys, s edge.Accounts, settings *Settings) *auth.Authenticator {
	return auth.New(auth.Params{
		Keys: k, Revocations: v, Issuers: i, APIKeys: p, Admins: auth.NewAdminChecker(s, time.Now), CacheSize: settings.TokenCache, Now: time.Now,
	})
}

type certificateManagerParams struct {
	fx.In
	Settings *Settings
	Node     modules.Node
	Link     rpc.Link
	Log      *slog.Logger
	Cluster  *cluster.Cluster `optional:"true"`
}

func newCertificateManager(p certificateManagerParams) (_ *acme.Manager, err error) {
	var file *httpapi.Certificate
	if p.Settings.TLS.CertFile != "" {
		if file, err = httpapi.LoadCertificate(p.Settings.TLS.CertFile, p.Settings.TLS.KeyFile, p.Log); err != nil {
			return nil, err
		}
	}
	s := p.Settings.ACME
	binding, err := s.externalAccountBinding()
	if err != nil {
		return nil, err
	}
	return acme.New(acme.Params{
		Hosts: s.Hosts, Directory: s.Directory, Issuer: acme.NewClient(s.Directory, s.Email, binding, p.Node.Roots),
		File: file, FilePath: p.Settings.TLS.CertFile, DataDir: p.Node.DataDir,
		HandshakeWait: p.Settings.ReadHeaderTimeout * 4 / 5, // a handshake must finish within ReadHeaderTimeout
		Self:          p.Node.Name, Peers: edge.NewPeerGatewayLister(p.Cluster), CallPeer: dispatch.BindAt(p.Link, gateway.Certificates),
		PublicAddr: func() string { return p.Node.Ports.All()["http"] }, Log: p.Log,
	}), nil
}

func newRecorder(settings *Settings) *httpapi.Recorder {
	return httpapi.NewRecorder(settings.SlowRequest)
}

type edgeParams struct {
	fx.In
	Surfaces     kernel.Surfaces
	Auth         edge.Authenticator
	Keys         *auth.Keyring
	Issuers      *auth.Issuers
	Certificates *acme.Manager
	Limits       httpapi.Limits
	Recorder     *httpapi.Recorder
	Node         modules.Node
	Log          *slog.Logger
	Metrics      prometheus.Registerer
	Settings     *Settings
	Placement    kernel.Placement
	Handlers     *adapter.Adapter
	// The following dependencies are optional. Each is nil if the program or the node does not provide it.
	Tracer   trace.TracerProvider `optional:"true"`
	Registry registry.Service     `optional:"true"`
	Cluster  *cluster.Cluster     `optional:"true"`
	Mesh     *mesh.Node           `optional:"true"`
	Trust    *trust.PeerAuth      `optional:"true"`
	Guards   *balance.Guards      `optional:"true"`
}

func (o Options) newEdge(p edgeParams) (*httpapi.API, *edge.Routes, error) {
	s := p.Settings
	if _, idle := p.Tracer.(noop.TracerProvider); idle {
		p.Tracer = nil
	}
	public, r, err := edge.New(edge.Params{
		API: httpapi.Params{
			Title: o.Title, About: o.Description, License: o.License, Schemes: o.Schemes, Cookie: httpapi.Cookie(o.Cookie), Errors: o.Errors, Lenient: o.Lenient, Middleware: o.Middleware,
			Identify: edge.WrapIdentify(o.Identify), HasOtherUsers: o.hasOwnSignIn() || len(s.Issuers) > 0,
			ErrorPage: httpapi.ErrorPage(o.ErrorPage), NoDocs: !s.Docs, Surfaces: p.Surfaces.All, Auth: p.Auth, Limits: p.Limits, Log: p.Log, Metrics: p.Metrics, Recorder: p.Recorder, Tracer: p.Tracer,
		},
		Keys: p.Keys, Issuers: p.Issuers, Certificates: p.Certificates, Node: p.Node, Modules: p.Placement.All, Roles: o.knownRoles(p.Placement, s),
		MaxUpload: max(s.MaxUpload, s.MaxBody), TrustedProxies: s.trustedProxies(), MaxClients: s.MaxClients, Shed: s.Shed, Routing: s.Routing(),
		Registry: p.Registry, Cluster: p.Cluster, Mesh: p.Mesh, Handlers: p.Handlers, PeerAuth: p.Trust, Guards: p.Guards,
	})
	if err == nil && p.Placement.Strict {
		public.CheckReplies(func(ctx context.Context, mismatch error) {
			p.Log.WarnContext(ctx, "a reply does not fit its schema", "err", mismatch)
		})
	}
	return public, r, err
}
