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

// Config says how to reach a database.
type Config struct {
	pgx    *pgx.ConnConfig
	origin *configOrigin
	// statementTimeout is how long a statement may run, and silence how long the server may take to say anything.
	statementTimeout, responseTimeout time.Duration
	// sharedPool is what the shared roles of this Config and its copies have in common.
	sharedPool *sharedPool
}

// configOrigin is what a Config was made from.
type configOrigin struct {
	address  address
	settings settings
	hosts    []host
}

// Parse reads a connection string as libpq does: postgres://user@host:5432/name, or "host=db user=ada dbname=shop". What it leaves out
// comes from its service, PGHOST, PGPASSWORD, ~/.pgpass and so on. Unless one of them has an sslmode, the certificate of each server on
// another machine is verified. A parameter that asks for what holon cannot do, such as gssencmode=require, is an error. No error has a password.
func Parse(text string) (Config, error) {
	a, err := parseAddress(text)
	if err != nil {
		return Config{}, fmt.Errorf("the value is not the address of a database: %w", err)
	}
	if a.scheme != "" && a.scheme != "postgres" && a.scheme != "postgresql" {
		return Config{}, fmt.Errorf("%q is not the address of a database: %w", a.redacted(), errNoAddress)
	}
	c := Config{origin: &configOrigin{address: a}, sharedPool: &sharedPool{}}.WithStatementTimeout(defaultStatementTimeout)
	if c.pgx, err = c.origin.resolve(); err != nil {
		return Config{}, fmt.Errorf("read the address of the database: %w", err)
	}
	return c, nil
}

// resolve completes the address, and returns the driver's configuration.
func (o *configOrigin) resolve() (*pgx.ConnConfig, error) {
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

// parameterNamePattern is a key that the form key=value can hold.
var parameterNamePattern = regexp.MustCompile(`^[\w.$-]+$`)

// driverConfig has the driver read the parameters that it knows.
func (s settings) driverConfig(hosts []host) (*pgx.ConnConfig, error) {
	s, hosts = maps.Clone(s), slices.Clone(hosts)
	if s["load_balance_hosts"] == "random" {
		rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] }) //nolint:gosec // it spreads load
	}
	var dialHosts, ports []string
	for _, h := range hosts {
		dialHosts, ports = append(dialHosts, h.dialHost), append(ports, strconv.Itoa(int(h.port)))
	}
	s["host"], s["port"], s["connect_timeout"] = strings.Join(dialHosts, ","), strings.Join(ports, ","), "0"
	s["target_session_attrs"] = cmp.Or(s["target_session_attrs"], "any")
	if s["sslmode"] == "disable" && s["sslrootcert"] != "system" {
		s["sslrootcert"] = "" // the file need not exist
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
		e.ConnString = "" // it has the passwords
		return nil, errors.New(strings.TrimPrefix(e.Error(), "cannot parse ``: "))
	}
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(c.RuntimeParams, func(key, value string) bool { return !isServerParameter(key, value) })
	return c, nil
}

// passwordInFile returns what the password file has for the host of a connection, or else for another host of the address.
func (o *configOrigin) passwordInFile(c *pgx.ConnConfig) string {
	home, _ := os.UserHomeDir() // without one there is no such file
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

// reloadPassword gives a new connection the password that the service file or the password file has now.
func (c Config) reloadPassword(_ context.Context, config *pgx.ConnConfig) error {
	if current, err := c.origin.address.resolveSettings(); err == nil { // else a file is just being replaced
		config.Password = cmp.Or(current["password"], c.origin.passwordInFile(config), config.Password)
	}
	return nil
}

// Where is the first server's address and the database's name, for people.
func (c Config) Where() string {
	first := c.origin.hosts[0]
	return net.JoinHostPort(first.name, strconv.Itoa(int(first.port))) + "/" + c.pgx.Database
}

// HasUnverifiedHost reports whether the certificate of a server on another machine is not verified.
func (c Config) HasUnverifiedHost() bool {
	return slices.ContainsFunc(connectAttempts(&c.pgx.Config), func(a *pgconn.FallbackConfig) bool {
		return !isLocalHost(a.Host) && (a.TLSConfig == nil || a.TLSConfig.InsecureSkipVerify && a.TLSConfig.VerifyPeerCertificate == nil)
	})
}

// withDatabase is the same server with another database.
func (c Config) withDatabase(database string) Config {
	c.pgx = c.pgx.Copy()
	c.pgx.Database = database
	return c
}

// ownPassword returns the password of c's user, "" for none. PGPASSWORD, or a line of the password file for all users, gives the admin and
// c the same one. That is the admin's, unless c's address has it.
func (c Config) ownPassword(admin Config) string {
	written := slices.ContainsFunc(c.origin.address.parameters, func(p parameter) bool { return p.key == "password" && p.value != "" })
	if written || c.pgx.Password != admin.pgx.Password {
		return c.pgx.Password
	}
	if inFile := c.origin.passwordInFile(c.pgx); inFile != admin.pgx.Password {
		return inFile
	}
	return ""
}
