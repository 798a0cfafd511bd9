package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgpassfile"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Config describes how to connect to a database. Use Parse to create one.
type Config struct {
	pgx    *pgx.ConnConfig
	origin *parsedAddress
	// statementTimeout is how long a statement may run. responseTimeout is how long the client waits for any data from the server.
	statementTimeout, responseTimeout time.Duration
	// sharedPool is the connection pool that all modules of a node use. Copies of this Config point to the same pool. Only sessions
	// with SessionOptions.Shared use it.
	sharedPool *sharedPool
}

// parsedAddress holds the parsed address that a Config was made from, and the settings and hosts that were derived from it.
type parsedAddress struct {
	address  address
	settings connectionSettings
	hosts    []host
}

// Parse parses a connection string as libpq does: postgres://user@host:5432/name, or "host=db user=ada dbname=shop". Missing
// parameters come from the service file, from variables such as PGHOST and PGPASSWORD, and from ~/.pgpass. Unless sslmode is set, the
// certificate of each remote server is verified. Parse rejects a parameter that holon cannot honour, such as gssencmode=require. Its
// errors never contain a password.
func Parse(text string) (Config, error) {
	a, err := parseAddress(text)
	if err != nil {
		return Config{}, fmt.Errorf("the value is not the address of a database: %w", err)
	}
	if a.scheme != "" && a.scheme != "postgres" && a.scheme != "postgresql" {
		return Config{}, fmt.Errorf("%q is not the address of a database: %w", a.redacted(), errNoAddress)
	}
	c := Config{origin: &parsedAddress{address: a}, sharedPool: &sharedPool{}}.WithStatementTimeout(defaultStatementTimeout)
	if c.pgx, err = c.origin.resolve(); err != nil {
		return Config{}, fmt.Errorf("read the address of the database: %w", err)
	}
	return c, nil
}

// resolve derives the connection settings and the list of hosts from the address, saves both in o, and returns the driver's
// configuration.
func (o *parsedAddress) resolve() (*pgx.ConnConfig, error) {
	s, err := o.address.resolveSettings()
	if err != nil {
		return nil, err
	}
	o.settings = s
	if o.hosts, err = s.hosts(); err != nil {
		return nil, err
	}
	c, err := s.driverConfig(o.hosts)
	if err != nil {
		return nil, err
	}
	if c.DialFunc, c.ConnectTimeout, err = s.dialer(); err != nil {
		return nil, err
	}
	c.Database = cmp.Or(c.Database, c.User)
	c.Password = cmp.Or(s["password"], o.passwordInFile(c))
	return c, s.configureTLS(&c.Config, o.hosts)
}

// parameterNamePattern matches the keys that can be written in the key=value form.
var parameterNamePattern = regexp.MustCompile(`^[\w.$-]+$`)

// driverConfig passes the settings to the driver's parser, and returns the resulting configuration.
func (s connectionSettings) driverConfig(hosts []host) (*pgx.ConnConfig, error) {
	s, hosts = maps.Clone(s), slices.Clone(hosts)
	if s["load_balance_hosts"] == "random" {
		rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] }) //nolint:gosec // the order only spreads the load
	}
	var dialHosts, ports []string
	for _, h := range hosts {
		dialHosts, ports = append(dialHosts, h.dialHost), append(ports, strconv.Itoa(int(h.port)))
	}
	s["host"], s["port"], s["connect_timeout"] = strings.Join(dialHosts, ","), strings.Join(ports, ","), "0"
	s["target_session_attrs"] = cmp.Or(s["target_session_attrs"], "any")
	if s["sslmode"] == "disable" && s["sslrootcert"] != "system" {
		s["sslrootcert"] = "" // without TLS, a missing file must not be an error
	}
	if s["service"] == "" {
		delete(s, "service")
	}
	var text strings.Builder
	for key, value := range s {
		if !parameterNamePattern.MatchString(key) {
			return nil, fmt.Errorf("a parameter has no valid name; %w", errAmbiguousURL)
		}
		fmt.Fprintf(&text, "%s=%s ", key, quoteValue(value))
	}
	c, err := pgx.ParseConfig(text.String())
	if e, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		e.ConnString = "" // the string contains the passwords
		return nil, errors.New(strings.TrimPrefix(e.Error(), "cannot parse ``: "))
	}
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(c.RuntimeParams, func(key, value string) bool { return !isServerParameter(key, value) })
	return c, nil
}

// passwordInFile looks up the password for c's host in the password file, such as ~/.pgpass. If that host has no entry, it tries the
// other hosts of the connection string. It returns "" if it finds no password.
func (o *parsedAddress) passwordInFile(c *pgx.ConnConfig) string {
	home, _ := os.UserHomeDir() // without a home folder, the file is simply not found
	file, err := pgpassfile.ReadPassfile(cmp.Or(o.settings["passfile"], filepath.Join(cmp.Or(home, "/"), ".pgpass")))
	if err != nil {
		return ""
	}
	for _, h := range append([]host{findHost(o.hosts, c.Host, c.Port)}, o.hosts...) {
		port := strconv.Itoa(int(h.port))
		password := file.FindPassword(h.name, port, c.Database, c.User)
		if password == "" && isSocket(h.dialHost) {
			password = file.FindPassword("localhost", port, c.Database, c.User)
		}
		if password != "" {
			return password
		}
	}
	return ""
}

// reloadPassword sets the password of a new connection from the current service file or password file, so that a changed password
// needs no restart.
func (c Config) reloadPassword(_ context.Context, config *pgx.ConnConfig) error {
	// on an error keep the old password: a file may be in the middle of being replaced
	if current, err := c.origin.address.resolveSettings(); err == nil {
		config.Password = cmp.Or(current["password"], c.origin.passwordInFile(config), config.Password)
	}
	return nil
}

// Where returns "host:port/database" for the first server, for use in messages.
func (c Config) Where() string {
	first := c.origin.hosts[0]
	return net.JoinHostPort(first.name, strconv.Itoa(int(first.port))) + "/" + c.pgx.Database
}

// HasUnverifiedHost reports whether a connection to a remote server may be made without verifying its certificate.
func (c Config) HasUnverifiedHost() bool {
	return slices.ContainsFunc(connectionAttemptConfigs(&c.pgx.Config), func(a *pgconn.FallbackConfig) bool {
		return !isLocalHost(a.Host) && (a.TLSConfig == nil || a.TLSConfig.InsecureSkipVerify && a.TLSConfig.VerifyPeerCertificate == nil)
	})
}

// withDatabase returns a Config for another database on the same server.
func (c Config) withDatabase(database string) Config {
	c.pgx = c.pgx.Copy()
	c.pgx.Database = database
	return c
}

// nonAdminPassword returns the password for c's user, or "" if the only password found is meant for admin. PGPASSWORD or a wildcard
// line in the password file applies to both users, and a new role must not get the admin's password. A password in c's connection
// string always counts as c's own.
func (c Config) nonAdminPassword(admin Config) string {
	written := slices.ContainsFunc(c.origin.address.parameters, func(p parameter) bool { return p.key == "password" && p.value != "" })
	if written || c.pgx.Password != admin.pgx.Password {
		return c.pgx.Password
	}
	if inFile := c.origin.passwordInFile(c.pgx); inFile != admin.pgx.Password {
		return inFile
	}
	return ""
}
