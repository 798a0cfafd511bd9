package postgres

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"database/sql"
	"encoding/pem"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// tlsServer is a server with TLS, passwords, sockets and IPv6. Its certificate is for db.test, and is in dir as server.crt.
type tlsServer struct {
	dir, port, psql string
	version         int
}

func startTLSServer(t *testing.T) tlsServer {
	t.Helper()
	dir, err := os.MkdirTemp("", "holon-tls-") // the server may run as another user, who cannot reach the test's folder
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: []string{"db.test"}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	template.Subject.CommonName = "db.test"
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	for name, content := range map[string][]byte{
		"server.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		"server.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		"hba":        []byte("host all holon all trust\nhost all all all scram-sha-256\nlocal all all scram-sha-256\n"),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	if os.Geteuid() == 0 {
		for _, name := range []string{"", "server.crt", "server.key", "hba"} {
			require.NoError(t, os.Chown(filepath.Join(dir, name), 65534, 65534))
		}
	}
	admin := postgrestest.Start(t, "ssl=on", "ssl_cert_file="+dir+"/server.crt", "ssl_key_file="+dir+"/server.key", "hba_file="+dir+"/hba",
		"ssl_ca_file="+dir+"/server.crt", "unix_socket_directories="+dir+",@"+dir, "listen_addresses=127.0.0.1,::1").Database(t)
	dialHost, err := url.Parse(admin)
	require.NoError(t, err)
	s := tlsServer{dir: dir, port: dialHost.Port()}
	db, err := sql.Open("pgx", admin)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	for _, statement := range []string{
		`CREATE ROLE ada LOGIN PASSWORD 'secret'`, `CREATE ROLE odd LOGIN PASSWORD 'a#b^c|d[e]?f=g&h:i+"j'`, `CREATE DATABASE "ada's shop"`,
	} {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT setting || '/psql', current_setting('server_version_num')::int / 10000
		FROM pg_config WHERE name = 'BINDIR'`).Scan(&s.psql, &s.version))
	return s
}

// session is a query that describes the session in which it runs.
const session = `SELECT concat_ws(' ', current_user, nullif(current_database(), 'postgres'),
	CASE WHEN inet_client_addr() IS NULL THEN 'socket' ELSE coalesce(version, 'plain') END, nullif(current_setting('work_mem'), '4MB'), client_dn)
	FROM pg_stat_ssl WHERE pid = pg_backend_pid()`

func sessionOf(ctx context.Context, c Config) (got string, err error) {
	db := c.Open(SessionOptions{Name: "test", Loose: true, Patient: true}, 1)
	defer func() { _ = db.Close() }() // nothing was written
	err = db.QueryRowContext(ctx, session).Scan(&got)
	return got, err
}

// withoutSettings hides the variables and files from which libpq takes defaults, and returns the new home folder.
func withoutSettings(t *testing.T) string {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "PG") {
			t.Setenv(name, "")
			require.NoError(t, os.Unsetenv(name))
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PGSYSCONFDIR", home)
	return home
}

// TestAddressesAsInPsql gives psql and holon the same addresses, variables and files.
func TestAddressesAsInPsql(t *testing.T) {
	testenv.Slow(t)
	home := withoutSettings(t)
	s := startTLSServer(t)
	fill := strings.NewReplacer("{url}", "postgres://ada:secret@127.0.0.1:"+s.port+"/postgres", "{ada}", "user=ada password=secret dbname=postgres port="+s.port,
		"{port}", s.port, "{dir}", s.dir, "{%dir}", url.PathEscape(s.dir), "{home}", home).Replace
	for name, content := range map[string]string{
		".pg_service.conf": "[own]\nhost=127.0.0.1\nport={port}\nuser=ada\npassword=secret\ndbname=postgres\nsslmode=disable\nkeepalives_idle=7\n",
		"pg_service.conf":  "[system]\nhostaddr=127.0.0.1\nport={port}\nuser=ada\ndbname=postgres\n",
		"passwords":        "{dir}/none:*:*:ada:other\n127.0.0.1:{port}:*:ada:secret\n{dir}:{port}:*:ada:secret\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(home, name), []byte(fill(content)), 0o600))
	}
	const tls, refused = "ada TLSv1.3", ""
	for _, c := range []struct {
		address, want string
		variables     []string
		// since is the first version of psql that takes the address.
		since int
	}{
		{address: "{url}", want: tls},
		{address: `postgresql://odd:a#b^c|d[e]?f=g&h:i+"j@127.0.0.1:{port}/ada's%20shop`, want: "odd ada's shop TLSv1.3"},
		{address: "postgres://ada:secret@{%dir}:{port}/postgres", want: "ada socket"},
		{address: "postgres://ada:secret@[::1]:{port},127.0.0.1:{port}/postgres", want: tls},
		{address: "postgres://ada:secret@{%dir}%2Fnone:{port},[::1]:{port},127.0.0.1:{port}/postgres?target_session_attrs=read-write", want: tls},
		{address: "postgres:///postgres?host={dir}&port={port}&user=ada&password=secret&sslmode=verify-full&tcp_user_timeout=9000", want: "ada socket"},
		{address: "{url}?sslmode=require&channel_binding=require", want: tls},
		{address: "{url}?sslmode=disable&ssl=true", want: tls},
		{address: "{url}?options=-c%20work_mem%3D7MB", want: tls + " 7MB"},
		{address: "{url}?keepalives=1&keepalives_idle=30&keepalives_interval=5&keepalives_count=3&tcp_user_timeout=9000&connect_timeout=10", want: tls},
		{address: "{url}?keepalives=0&connect_timeout=-1&gssencmode=disable&krbsrvname=x&gsslib=gssapi&sslcompression=0&sslsni=0", want: tls},
		{address: "{url}?client_encoding=auto&fallback_application_name=x&application_name=&options=&replication=off&requirepeer=x&sslcrl=", want: tls},
		{address: "{url}?ssl_min_protocol_version=TLSv1.2&ssl_max_protocol_version=tlsv1.2", want: "ada TLSv1.2"},
		{address: "{url}?sslmode=disable&sslrootcert={home}/none", want: "ada plain"},
		{address: "{url}?require_auth=scram-sha-256&load_balance_hosts=random&sslcertmode=disable&gssdelegation=0", want: tls, since: 16},
		{address: "{url}?sslnegotiation=postgres", want: tls, since: 17},
		{address: "{url}?min_protocol_version=3.0&oauth_issuer=x&oauth_client_id=x&oauth_client_secret=x&oauth_scope=x&sslkeylogfile=", want: tls, since: 18},
		{address: ` host = 127.0.0.1 {ada} dbname='ada\'s shop' options=-c\ work_mem=7MB `, want: "ada ada's shop TLSv1.3 7MB"},
		{address: "host=@{dir} {ada}", want: "ada socket"},
		{address: "host=127.0.0.1 {ada} sslmode=disable requiressl=1", want: tls},
		{address: "host=db.test hostaddr=127.0.0.1 {ada} sslmode=verify-full sslrootcert={dir}/server.crt", want: tls},
		{address: "host=other.test hostaddr=127.0.0.1 {ada} sslmode=verify-ca sslrootcert={dir}/server.crt", want: tls},
		{address: "{url}?sslcert={dir}/server.crt&sslkey={dir}/server.key", want: tls + " /CN=db.test"},
		{address: "host={dir}/none,127.0.0.1 {ada} sslmode=allow sslcert={dir}/server.crt sslkey={dir}/server.key", want: "ada plain"},
		{address: "host={dir}/none,127.0.0.1 {ada} sslcert={dir}/server.crt sslkey={dir}/server.key", want: tls + " /CN=db.test"},
		{address: "host={dir}/none,127.0.0.1 port={port} user=ada dbname=postgres passfile={home}/passwords", want: tls},
		{address: "host={dir} port={port} user=ada dbname=postgres passfile={home}/passwords", want: "ada socket"},
		{address: "service=own", want: "ada plain", variables: []string{"PGSSLMODE=require"}},
		{address: "postgres://?service=own&sslmode=require", want: tls},
		{address: "dbname=postgres", want: tls, variables: []string{"PGSERVICE=system", "PGPASSFILE={home}/passwords"}},
		{address: "postgres://", want: "ada TLSv1.2 7MB", variables: []string{"PGHOSTADDR=127.0.0.1", "PGPORT={port}", "PGUSER=ada", "PGPASSWORD=secret",
			"PGDATABASE=postgres", "PGOPTIONS=-c work_mem=7MB", "PGSSLMAXPROTOCOLVERSION=TLSv1.2", "PGCLIENTENCODING=LATIN1"}},

		{address: "host=other.test hostaddr=127.0.0.1 {ada} sslmode=verify-full sslrootcert={dir}/server.crt", want: refused},
		{address: "{url}?sslmode=disable&channel_binding=require", want: refused},
		{address: "{url}?require_auth=md5", want: refused, since: 16},
		{address: "{url}?ssl_min_protocol_version=TLSv1.3&ssl_max_protocol_version=TLSv1.2", want: refused},
		{address: "{url}?keepalives_idle=soon", want: refused},
		{address: "{url}?target_session_attrs=standby", want: refused},
		{address: "host=127.0.0.1 {ada} colour=red", want: refused},
		{address: "host=127.0.0.1,127.0.0.1 hostaddr=127.0.0.1 {ada}", want: refused},
		{address: "host=127.0.0.1 {ada} service=none", want: refused},
	} {
		t.Run(c.address, func(t *testing.T) {
			for _, variable := range c.variables {
				name, value, _ := strings.Cut(fill(variable), "=")
				t.Setenv(name, value)
			}
			if s.version >= c.since {
				psql := exec.CommandContext(t.Context(), s.psql, "-XAtw", "-d", fill(c.address), "-c", session)
				var stderr strings.Builder
				psql.Stderr = &stderr
				out, err := psql.Output()
				require.Equal(t, c.want, strings.TrimSpace(string(out)), "psql: %v: %s", err, &stderr)
			}
			var got string
			config, err := Parse(fill(c.address))
			if err == nil {
				got, err = sessionOf(t.Context(), config)
			}
			require.Equal(t, c.want, got, "%v", err)
		})
	}

	t.Run("a host on another machine is verified unless sslmode is stated", func(t *testing.T) {
		connect := func(hosts string) (unproved bool, _ error) {
			c, err := Parse(fill("{ada} host=" + hosts))
			require.NoError(t, err)
			c.pgx.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }
			_, err = sessionOf(t.Context(), c)
			return c.HasUnverifiedHost(), err
		}
		unproved, err := connect("{dir}/none,db.test")
		require.ErrorContains(t, err, "unknown authority")
		require.False(t, unproved)

		t.Setenv("PGSSLMODE", "require")
		unproved, err = connect("{dir}/none,db.test")
		require.NoError(t, err)
		require.True(t, unproved)

		t.Setenv("PGSSLMODE", "")
		require.NoError(t, os.Mkdir(filepath.Join(home, ".postgresql"), 0o700))
		require.NoError(t, os.Symlink(filepath.Join(s.dir, "server.crt"), filepath.Join(home, ".postgresql", "root.crt")))
		_, err = connect("{dir}/none,db.test")
		require.NoError(t, err)
		_, err = connect("other.test")
		require.ErrorContains(t, err, "not other.test")
	})
}

// The error for an unsupported parameter names it, wherever the parameter was set.
func TestUnsupportedParameters(t *testing.T) {
	withoutSettings(t)
	for _, parameter := range []string{
		"gssencmode=require", "sslcrl=revoked.pem", "sslcrldir=revoked", "requirepeer=postgres", "replication=database", "scram_client_key=x",
		"target_session_attrs=read-only", "target_session_attrs=standby", "target_session_attrs=prefer-standby",
	} {
		key, value, _ := strings.Cut(parameter, "=")
		_, err := Parse("host=/run/db,db " + parameter)
		require.ErrorContains(t, err, key+" is refused")
		if variable := libpqParameters[key]; variable != "" {
			t.Setenv(variable, value)
			_, err := Parse("host=/run/db,db")
			require.ErrorContains(t, err, variable+") is refused")
			t.Setenv(variable, "")
		}
	}
}

// The start-up message has only the parameters that libpq sends too, and the server settings from the URL.
func TestStartUpParameters(t *testing.T) {
	withoutSettings(t)
	t.Setenv("PGCLIENTENCODING", "LATIN1")
	c, err := Parse("postgres://db/shop?keepalives_idle=1&hostaddr=&gssencmode=prefer&application_name=&options=-cjit%3Doff&timezone=UTC&connect_timeout=2")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"options": "-cjit=off", "timezone": "UTC"}, c.pgx.RuntimeParams)
	encoded, err := Parse("postgres://db/shop?client_encoding=utf-8")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"client_encoding": "utf-8"}, encoded.pgx.RuntimeParams)
	require.Equal(t, 2*time.Second, c.pgx.ConnectTimeout)
}

// An application can give its node the address that it gives its own driver.
func TestParametersOfOtherDriversAreIgnored(t *testing.T) {
	withoutSettings(t)
	c, err := Parse("postgres://db/shop?timezone=UTC&timeout=5s&pool_max_conns=4&pool_max_conn_lifetime=1h&binary_parameters=yes" +
		"&disable_prepared_binary_result=yes&default_query_exec_mode=exec&prefer_simple_protocol=true&read_timeout=5s&x-migrations-table=m")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"timezone": "UTC"}, c.pgx.RuntimeParams)
}
