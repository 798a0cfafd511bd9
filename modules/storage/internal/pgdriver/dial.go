package pgdriver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
)

const (
	// nextHostDelay is how long a host has to itself before the next one in the address is tried as well.
	nextHostDelay = 250 * time.Millisecond
	// cancelGrace is how long a statement may go on after its context has ended. To stop it costs the connection, and most are over by then.
	cancelGrace = 100 * time.Millisecond
)

// dialer opens the connections of a pool, and remembers which host of the address takes writes.
type dialer struct {
	config *Config
	// lastHost is the one in the address that was reached last, and direct says that it has taken all of livenessSettings then.
	lastHost                atomic.Int32
	acceptsLivenessSettings atomic.Bool
}

// dial connects to the host that takes writes. It begins with the one that was reached last.
func (d *dialer) dial(ctx context.Context) (*conn, *ConnectError) {
	hosts, first := splitHosts(d.config.Server), int(d.lastHost.Load())
	for _, host := range hosts {
		if err := d.config.BeforeConnect(ctx, host); err != nil {
			return nil, &ConnectError{Cause: err}
		}
	}
	if d.acceptsLivenessSettings.Swap(false) {
		// The node may vanish before the inquiry. A pooler would refuse these, so they wait until the host is known to be none.
		maps.Copy(hosts[first].RuntimeParams, d.livenessSettings())
	}
	conns, errs := make([]*conn, len(hosts)), make([]error, len(hosts))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var attempts sync.WaitGroup
	for n := 0; n < len(hosts) && ctx.Err() == nil; n++ {
		i, done := (first+n)%len(hosts), make(chan struct{})
		attempts.Go(func() {
			defer close(done)
			if conns[i], errs[i] = d.connect(ctx, hosts[i], len(hosts) > 1); errs[i] == nil {
				cancel()
			}
		})
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(nextHostDelay):
		}
	}
	attempts.Wait()
	var reached *conn
	for n := range hosts {
		switch i := (first + n) % len(hosts); {
		case conns[i] == nil:
		case reached == nil:
			reached = conns[i]
			reached.hostIndex = int32(i)
			d.lastHost.Store(reached.hostIndex)
			d.acceptsLivenessSettings.Store(reached.hasLivenessSettings)
		default:
			conns[i].close()
		}
	}
	if reached == nil {
		return nil, &ConnectError{Cause: errors.Join(append(errs, ctx.Err())...), hostResponded: errorCode(errs[first]) != ""}
	}
	return reached, nil
}

// splitHosts returns the settings for each host of an address. pgx lists a host twice when it may be reached with and without TLS.
func splitHosts(config *pgx.ConnConfig) (hosts []*pgx.ConnConfig) {
	for i := 0; i <= len(config.Fallbacks); {
		// pgx knows the client's certificate only for the TLS settings of the same copy.
		host := config.Copy()
		targets := append([]*pgconn.FallbackConfig{{Host: host.Host, Port: host.Port, TLSConfig: host.TLSConfig}}, host.Fallbacks...)
		host.Host, host.Port, host.TLSConfig, host.Fallbacks = targets[i].Host, targets[i].Port, targets[i].TLSConfig, nil
		for i++; i < len(targets) && targets[i].Host == host.Host && targets[i].Port == host.Port; i++ {
			host.Fallbacks = append(host.Fallbacks, targets[i])
		}
		hosts = append(hosts, host)
	}
	return hosts
}

// connect opens a connection to one host. Of several hosts it takes none that is read-only, unless target_session_attrs says what to take.
func (d *dialer) connect(ctx context.Context, config *pgx.ConnConfig, multiHost bool) (*conn, error) {
	c := &conn{prepared: make(map[*statement]bool)}
	config.DefaultQueryExecMode = pgx.QueryExecModeDescribeExec // for CopyFrom: no statement with a name
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		// The warning has no code of its own, and its text is in the server's language.
		c.standbyWaitCancelled = c.standbyWaitCancelled || n.File == "syncrep.c"
	}
	config.BuildContextWatcherHandler = func(pg *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.DeadlineContextWatcherHandler{Conn: pg.Conn(), DeadlineDelay: cancelGrace}
	}
	validate := config.ValidateConnect
	config.ValidateConnect = func(ctx context.Context, pg *pgconn.PgConn) error {
		if err := d.readServerInfo(ctx, c, pg, multiHost && validate == nil); err != nil || validate == nil {
			return err
		}
		return validate(ctx, pg)
	}
	var err error
	if c.pgx, err = pgx.ConnectConfig(ctx, config); err != nil {
		return nil, err
	}
	c.pg, c.socket = c.pgx.PgConn(), c.pgx.PgConn().Conn()
	return c, nil
}

// livenessSettings are settings with which the server ends a session within a minute if the node vanishes.
func (d *dialer) livenessSettings() map[string]string {
	settings := map[string]string{"tcp_keepalives_idle": "20", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "4", "tcp_user_timeout": "40s"}
	if !d.config.Private {
		settings["idle_session_timeout"] = "45s" // the pool has closed it long before
	}
	return settings
}

// serverInfoQuery is what a new connection asks. $1 is the process id that it was told at the start, which a pooler makes up. A session that is the
// connection's own gets those of the settings $2 that the server knows.
const serverInfoQuery = `SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool, pg_backend_pid() <> $1::bigint,
	extract(epoch FROM pg_postmaster_start_time()), current_setting('search_path'), current_setting('synchronous_commit'),
	least(current_setting('max_connections')::int,
		(SELECT nullif(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user),
		(SELECT nullif(datconnlimit, -1) FROM pg_database WHERE datname = current_database())),
	(SELECT count(set_config(name, value, false)) FROM json_each_text($2::json) AS s (name, value)
		WHERE pg_backend_pid() = $1::bigint AND current_setting(name, true) IS NOT NULL)`

// readServerInfo finds out what is at the other end of a new connection, and refuses a standby.
func (d *dialer) readServerInfo(ctx context.Context, c *conn, pg *pgconn.PgConn, mustWrite bool) error {
	settings := d.livenessSettings()
	text, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	result := pg.ExecParams(ctx, serverInfoQuery, [][]byte{fmt.Append(nil, pg.PID()), text}, nil, nil, nil).Read()
	if result.Err != nil {
		return result.Err
	}
	row := result.Rows[0]
	isTrue := func(i int) bool { return string(row[i]) == "t" }
	switch {
	case isTrue(0):
		return errors.New("the server is a standby and does not accept writes")
	case isTrue(1) && mustWrite:
		return errors.New("the server is read-only")
	}
	c.behindPooler, c.serverStartTime, c.searchPath, c.synchronousCommit = isTrue(2), string(row[3]), string(row[4]), string(row[5])
	if c.synchronousCommit == "off" || c.synchronousCommit == "local" {
		c.synchronousCommit = "on"
	}
	c.hasLivenessSettings = string(row[7]) == strconv.Itoa(len(settings))
	if c.initialSettings = text; c.behindPooler { // PgBouncer keeps these for each client
		c.initialSettings, _ = json.Marshal(map[string]string{ // texts cannot fail
			"client_encoding": pg.ParameterStatus("client_encoding"), "TimeZone": pg.ParameterStatus("TimeZone"), "DateStyle": pg.ParameterStatus("DateStyle"),
		})
	}
	c.maxConnections, err = strconv.Atoi(string(row[6]))
	return err
}
