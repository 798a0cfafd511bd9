package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"

	"go.uber.org/fx"

	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/http/httpapi"
)

// GatewayComponents holds the gateway's API, routes and TLS configuration, for commands that inspect them. All fields are nil if the node
// does not run the gateway.
type GatewayComponents struct {
	fx.In

	API    *httpapi.API `optional:"true"`
	Routes *edge.Routes `optional:"true"`
	TLS    *tls.Config  `optional:"true"`
}

// InspectAPI returns the public API that a node with these settings would serve, or nil if it would not run the gateway. It starts
// nothing.
func InspectAPI(s *settings.Settings) (*httpapi.API, error) {
	found, err := InspectGateway(s)
	return found.API, err
}

// InspectGateway returns the API, routes and TLS configuration that a gateway with these settings would have. It starts nothing.
func InspectGateway(s *settings.Settings) (found GatewayComponents, err error) {
	n := modules.Node{Name: "inspected", Program: s.Program.Name, Version: s.Program.Version, DataDir: s.Config.Data.Dir}
	err = buildFxGraph(s, n, slog.New(slog.DiscardHandler), wiring.Populate(&found))
	return found, err
}

// Validate checks the settings without starting a node.
//
// It also rejects a gateway route that points back to one of the node's configured ports. A real start repeats that check with the
// ports that it has opened, which may be different ones.
func Validate(ctx context.Context, s *settings.Settings) error {
	if err := credentials.ValidateSettings(s); err != nil {
		return err
	}
	if _, err := settings.LoadRootCAs(s); err != nil {
		return err
	}
	if err := settings.ValidateBackupTarget(ctx, s); err != nil {
		return err
	}
	if _, err := settings.NewPostgresServerLookup(s); err != nil {
		return err
	}
	found, err := InspectGateway(s)
	if err != nil || found.Routes == nil {
		return err
	}
	if _, err := newHTTPSRedirect(s, found.Routes, found.TLS, nil); err != nil {
		return err
	}
	c, ports := s.Config, new(kernel.Ports)
	for port, addr := range map[string]string{
		"http": c.HTTP.Addr, "http.redirect": c.HTTP.Redirect.Addr, "admin": c.Admin.Addr, "health": c.Health.Addr, "node": c.Node.Addr, "gossip": c.Gossip.Addr,
	} {
		if at, err := net.ResolveTCPAddr("tcp", addr); err == nil {
			if at.IP == nil {
				at.IP = net.IPv6unspecified
			}
			ports.Set(port, at)
		}
	}
	return found.Routes.CheckPorts(ctx, ports)
}

// ModulesWithStores returns the sorted names of the modules that have a database, among the modules that the settings select.
func ModulesWithStores(s *settings.Settings) ([]string, error) {
	schemas, err := AdoptedSchemas(s)
	return slices.Sorted(maps.Keys(schemas)), err
}

// AdoptedSchemas maps each module with a database to the PostgreSQL schema whose tables it has adopted, or to "".
func AdoptedSchemas(s *settings.Settings) (map[string]string, error) {
	stores, err := newUnopenedStores(s, s.Config.Data.Dir, nil)
	schemas := make(map[string]string)
	for _, d := range stores {
		schemas[d.Module()] = d.AdoptedSchema()
	}
	return schemas, errors.Join(err, closeUnopenedStores(stores))
}

// closeUnopenedStores is needed because a *sql.DB has a goroutine, even if it was never used.
func closeUnopenedStores(stores []*moduledb.DB) (err error) {
	for _, d := range stores {
		err = errors.Join(err, d.Close(context.Background()))
	}
	return err
}

func storeModuleNames(stores []*moduledb.DB) []string {
	names := make([]string, len(stores))
	for i, d := range stores {
		names[i] = d.Module()
	}
	return names
}

// UnopenedStore returns a module's database without opening it. The argument server names the PostgreSQL server. If it is nil, the
// database is an SQLite file in dataDir. The caller must close the database, even if it never opens it.
func UnopenedStore(s *settings.Settings, module, dataDir string, server *moduledb.Server) (*moduledb.DB, error) {
	if server != nil {
		server = new(*server)
		server.Program = program.GoModulePath()
	}
	stores, err := newUnopenedStores(s, dataDir, server)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(stores, func(d *moduledb.DB) bool { return d.Module() == module })
	if at < 0 {
		return nil, errors.Join(fmt.Errorf("module %s keeps no data", module), closeUnopenedStores(stores))
	}
	return stores[at], closeUnopenedStores(slices.Concat(stores[:at], stores[at+1:]))
}

func newUnopenedStores(s *settings.Settings, dataDir string, server *moduledb.Server) ([]*moduledb.DB, error) {
	var host *kernel.Host
	n := modules.Node{
		Name: "inspected", Program: s.Program.Name, Version: s.Program.Version, DataDir: dataDir, Server: func(string) *moduledb.Server { return server },
	}
	if err := buildFxGraph(s, n, slog.New(slog.DiscardHandler), wiring.Populate(&host)); err != nil {
		return nil, err
	}
	return host.Stores(), nil
}

// CheckRelease compares the program with the data of the modules that the settings select. If backupFolder is not empty, it takes the SQLite
// files there instead. It runs the modules' constructors, and starts nothing.
func CheckRelease(ctx context.Context, s *settings.Settings, backupFolder string) (report release.Report, err error) {
	n := modules.Node{Name: "check", Program: s.Program.Name, Version: s.Program.Version, DataDir: cmp.Or(backupFolder, s.Config.Data.Dir)}
	if backupFolder == "" {
		if n.Server, err = settings.NewPostgresServerLookup(s); err != nil {
			return report, err
		}
	}
	var host *kernel.Host
	if err := buildFxGraph(s, n, slog.New(slog.DiscardHandler), wiring.Populate(&host)); err != nil {
		return report, err
	}
	report, err = host.CheckStores(ctx)
	return report, errors.Join(err, closeUnopenedStores(host.Stores()))
}
