package pgdriver

import (
	"context"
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
	// nextHostDelay is how long the dialer waits for one host before it also tries the next host in the database URL.
	nextHostDelay = 250 * time.Millisecond
	// cancelGrace is how long a statement may continue after its context has ended. Interrupting a statement closes the connection,
	// and most statements finish within this time.
	cancelGrace = 100 * time.Millisecond
	// poolApplicationName names a session while no module's settings apply.
	poolApplicationName = "holon pool"
)

// dialer opens the connections of a pool. If the database URL lists several hosts, it remembers which host accepts writes.
type dialer struct {
	config *Config
	// lastHost is the index of the host that the last successful dial reached. acceptsLivenessSettings is true if that host has
	// accepted the keepalive and timeout settings. A connection pooler would not accept them.
	lastHost                atomic.Int32
	acceptsLivenessSettings atomic.Bool
}

// dial connects to the host that accepts writes. It tries lastHost first, and starts on the next host after a failure or after
// nextHostDelay.
func (d *dialer) dial(ctx context.Context) (*conn, *ConnectError) {
	hosts, first := splitHosts(d.config.Server), int(d.lastHost.Load())
	for _, host := range hosts {
		if err := d.config.BeforeConnect(ctx, host); err != nil {
			return nil, &ConnectError{Cause: err}
		}
	}
	if d.acceptsLivenessSettings.Swap(false) {
		// Send the keepalive and timeout settings already at connection startup, in case this node crashes before its first query. A
		// pooler would reject them there, so send them only to a host that has accepted them before.
		maps.Copy(hosts[first].RuntimeParams, d.directSessionSettings())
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

// splitHosts returns one configuration for each host of an address. pgx lists a host twice if it may be reached with and without TLS,
// and both entries stay in the same configuration.
func splitHosts(config *pgx.ConnConfig) (hosts []*pgx.ConnConfig) {
	for i := 0; i <= len(config.Fallbacks); {
		// Give each host a separate copy of the configuration, and take its fallback addresses from that same copy. With fallbacks
		// from another copy, pgx would not find the TLS client certificate.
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

// connect opens a connection to one host. If the address has several hosts, connect rejects a read-only one, unless
// target_session_attrs sets another rule.
func (d *dialer) connect(ctx context.Context, config *pgx.ConnConfig, multiHost bool) (*conn, error) {
	c := &conn{prepared: make(map[*statement]*pgconn.StatementDescription)}
	config.DefaultQueryExecMode = pgx.QueryExecModeDescribeExec // keeps CopyFrom from preparing a named statement
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		// Detect the warning that a commit has stopped waiting for the synchronous standby. The warning has no error code of its own
		// and its text is localized, so only PostgreSQL's source file identifies it.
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

// directSessionSettings returns settings that make the server end a session within a minute after the node has vanished. They
// also name the session while no module's settings apply. A pooler gets none of them.
func (d *dialer) directSessionSettings() map[string]string {
	settings := map[string]string{"tcp_keepalives_idle": "20", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "4", "tcp_user_timeout": "40s"}
	settings["application_name"] = poolApplicationName
	if !d.config.Dedicated {
		settings["idle_session_timeout"] = "45s" // the pool closes an idle connection much earlier
	}
	return settings
}

// serverInfoQuery is the first query on a new connection, and reads the server's state and settings.
//
// It also detects a connection pooler. $1 is the process id that was received at startup. A pooler makes that id up, so it differs
// from the real one. If there is no pooler, the query applies the settings in $2 that the server supports.
const serverInfoQuery = `SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool, pg_backend_pid() <> $1::bigint,
	extract(epoch FROM pg_postmaster_start_time()), current_setting('search_path'), current_setting('synchronous_commit'),
	least(current_setting('max_connections')::int,
		(SELECT nullif(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user),
		(SELECT nullif(datconnlimit, -1) FROM pg_database WHERE datname = current_database())),
	(SELECT count(set_config(name, value, false)) FROM json_each_text($2::json) AS s (name, value)
		WHERE pg_backend_pid() = $1::bigint AND current_setting(name, true) IS NOT NULL), current_setting('jit')`

// readServerInfo runs serverInfoQuery and stores the results in c. It rejects a standby, and with mustWrite also a read-only server.
func (d *dialer) readServerInfo(ctx context.Context, c *conn, pg *pgconn.PgConn, mustWrite bool) (err error) {
	settings := d.directSessionSettings()
	c.initialSettings = jsonObject(settings)
	result := pg.ExecParams(ctx, serverInfoQuery, [][]byte{fmt.Append(nil, pg.PID()), []byte(c.initialSettings)}, nil, nil, nil).Read()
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
	c.jit = string(row[8])
	if c.behindPooler { // PgBouncer tracks these settings for each client
		c.initialSettings = jsonObject(map[string]string{
			"client_encoding": pg.ParameterStatus("client_encoding"), "TimeZone": pg.ParameterStatus("TimeZone"), "DateStyle": pg.ParameterStatus("DateStyle"),
		})
	}
	c.maxConnections, err = strconv.Atoi(string(row[6]))
	return err
}
