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
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// Limits of a session, which the server keeps: a statement that hangs, or a lock that is not given back, ends as an error.
const (
	statementTimeout = 15 * time.Second
	lockTimeout      = 5 * time.Second
	idleTimeout      = 30 * time.Second
	connectTimeout   = 5 * time.Second
	// silence is how long the server may take to say anything. A statement has ended by then.
	silence = statementTimeout + 5*time.Second
)

// Config says how to reach a database.
type Config struct {
	pgx     *pgx.ConnConfig
	address *url.URL
	silence time.Duration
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
	return Config{pgx: c, address: u, silence: silence}, nil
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

// Role is what a session is for. It decides how its statements stand to those of others.
type Role struct {
	// Schema is where tables without a schema are looked for; empty for the server's default.
	Schema string
	// Name is shown in pg_stat_activity.
	Name string
	// Reads refuses writes. Loose statements see what was committed when they began, and have no place in the one order that
	// all other statements are in.
	Reads, Loose bool
	// Patient sessions have no time limits, as migrations need it.
	Patient bool
}

// Open returns a pool of sessions, which connects when it is used.
func (c Config) Open(r Role, size int) *sql.DB {
	config := c.pgx.Copy()
	config.Tracer, config.OnNotice = tracer{}, noteWarning
	silence := c.silence
	if r.Patient {
		silence = 0
	}
	config.AfterNetConnect = func(_ context.Context, _ *pgconn.Config, conn net.Conn) (net.Conn, error) {
		return &eager{Conn: conn, silence: silence}, nil
	}
	// Of several servers in the address it is the one that takes writes. What target_session_attrs=read-write asks would refuse sessions
	// that only read.
	config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	p := config.RuntimeParams
	if r.Schema != "" {
		p["search_path"] = `"` + strings.ReplaceAll(r.Schema, `"`, `""`) + `"`
	}
	p["application_name"] = r.Name
	p["default_transaction_isolation"] = "serializable"
	// A plan that reads all of a small table locks all of it for the one order, and its neighbours have to run again.
	p["enable_seqscan"] = "off"
	// The price that keeps it from such a plan would have it compile the statements that have no other, for 100 ms each.
	p["jit"] = "off"
	if r.Loose {
		p["default_transaction_isolation"] = "read committed"
		delete(p, "enable_seqscan")
	}
	if r.Reads {
		p["default_transaction_read_only"] = "on"
	} else {
		p["client_min_messages"] = "warning" // for noteWarning
		config.AfterConnect = commitSynchronously
	}
	if !r.Patient {
		p["statement_timeout"] = fmt.Sprint(statementTimeout.Milliseconds())
		p["lock_timeout"] = fmt.Sprint(lockTimeout.Milliseconds())
		p["idle_in_transaction_session_timeout"] = fmt.Sprint(idleTimeout.Milliseconds())
	}
	db := stdlib.OpenDB(*config, stdlib.OptionBeforeConnect(c.renewPassword))
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	db.SetConnMaxIdleTime(5 * time.Minute)
	return db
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
