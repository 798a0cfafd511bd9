package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// Config says how to reach a database.
type Config struct {
	pgx     *pgx.ConnConfig
	address *url.URL
	silence time.Duration
	// shared is what the shared roles of this Config and its copies have in common.
	shared *shared
}

// Parse reads a connection string: postgres://user@host:5432/name, with the parameters that libpq knows. What it leaves out
// comes from PGHOST, PGPASSWORD, ~/.pgpass and so on. Unless sslmode says otherwise, the server's certificate is verified when
// it is on another machine.
func Parse(text string) (Config, error) {
	u := readAddress(text)
	if u == nil { // it is not quoted, as it may have a password anywhere
		return Config{}, errors.New("the value is not the address of a database: use postgres://user@host:5432/name, " +
			"and percent-encode special characters in a password")
	}
	if u.Scheme != "postgres" && u.Scheme != "postgresql" {
		return Config{}, fmt.Errorf("%q is not the address of a database: use postgres://user@host:5432/name", Redact(text))
	}
	c, err := parseConfig(addressOf(*u))
	if err == nil && !local(c.Host) && !u.Query().Has("sslmode") {
		verify := []string{"sslmode=verify-full"}
		if !u.Query().Has("sslrootcert") {
			verify = append(verify, "sslrootcert=system")
		}
		c, err = parseConfig(addressOf(*u, verify...))
	}
	if err != nil {
		return Config{}, err
	}
	c.ConnectTimeout = connectTimeout
	return Config{pgx: c, address: u, silence: silence, shared: &shared{}}, nil
}

// renewPassword gives a new connection the password that the password file has now.
func (c Config) renewPassword(_ context.Context, config *pgx.ConnConfig) error {
	if now, err := pgx.ParseConfig(addressOf(*c.address)); err == nil && now.Password != "" { // else a file is just being replaced
		config.Password = now.Password
	}
	return nil
}

// local reports whether a host is this machine: a socket, or a loopback address.
func local(host string) bool {
	if host == "" || strings.HasPrefix(host, "/") || host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// Unproved reports whether the server's certificate is not verified though the server is on another machine.
func (c Config) Unproved() bool {
	return !local(c.pgx.Host) && (c.pgx.TLSConfig == nil || c.pgx.TLSConfig.InsecureSkipVerify && c.pgx.TLSConfig.VerifyPeerCertificate == nil)
}

// Where is the server's address and the database's name, for people.
func (c Config) Where() string {
	return net.JoinHostPort(c.pgx.Host, fmt.Sprint(c.pgx.Port)) + "/" + c.pgx.Database
}

// ErrCollation is the error of a database that orders text by a language.
var ErrCollation = errors.New(`the database orders text by the rules of a language, and lists would come out wrong: make one with LC_COLLATE 'C', as "db init" does`)

// CheckOrder refuses a database that orders text other than by its bytes, as ids and pages need it.
func CheckOrder(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error {
	var bytewise bool
	if err := db.QueryRowContext(ctx, `SELECT '~' > 'z' AND 'a' > 'B'`).Scan(&bytewise); err != nil {
		return err
	}
	if !bytewise {
		return ErrCollation
	}
	return nil
}
