package systemtest

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	nodefleet "holon/cmd/internal/process/fleet"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// startNodeFleet starts nodes of this test binary. The test may call end before its cleanup does.
func startNodeFleet(t *testing.T, o nodefleet.Options, from nodefleet.SettingsSources, apart ...string) (f *nodefleet.Fleet, end func() error) {
	t.Helper()
	var err error
	o.Program, o.Env = testedProgram, append(nodetest.CleanEnv(), o.Env...)
	o.Placement, err = testedProgram.AssignModulesToNodes(apart)
	require.NoError(t, err)
	o.Settings, err = nodefleet.LoadSettings(testedProgram, from)
	require.NoError(t, err)
	f, err = nodefleet.New(o)
	require.NoError(t, err)
	end = sync.OnceValue(f.Close)
	t.Cleanup(func() { require.NoError(t, end()) })
	require.NoError(t, f.Start(t.Context()))
	return f, end
}

func nodePID(t *testing.T, n *nodefleet.Node) int {
	t.Helper()
	target, ready := n.AdminClient()
	require.True(t, ready, "node %s", n.Name)
	return target.PID
}

// TestFleetFaults checks that a fleet can delay, cut, freeze, kill and restart its nodes. It must also withhold settings with which
// they would not start.
func TestFleetFaults(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	file := settingsFile(t, "database: not a database\nmodules: [nothing]\nuser:\n  guesses: 3\n")
	f, end := startNodeFleet(t, nodefleet.Options{LinkFaults: true, Env: []string{"HOLON_BACKUP_EVERY=never"}}, nodefleet.SettingsSources{File: file}, "user,order")
	edge, other := f.Nodes[0], f.Nodes[1]
	require.Equal(t, []string{"edge", "order-user"}, []string{edge.Name, other.Name})
	sees := func(n *nodefleet.Node) bool {
		var l admin.MemberList
		target, _ := n.AdminClient()
		require.NoError(t, target.Get(t.Context(), "/members", &l))
		return len(slices.DeleteFunc(l.Nodes, func(m admin.Member) bool { return m.Node == n.Name || m.State != "ready" })) == 1
	}
	eventually := func(what string, holds func() bool) {
		t.Helper()
		require.Eventually(t, holds, time.Minute, 50*time.Millisecond, what)
	}
	// signIn makes one call from the gateway to user, which refuses it. It returns how long that took.
	client := &apiClient{t: t, url: f.URL()}
	signIn := func() time.Duration {
		began := time.Now()
		email := strconv.FormatInt(began.UnixNano(), 10) + "@example.com" // one account has only three guesses
		client.expect(401, "POST", "/sessions", `{"email":"`+email+`","password":"not the password"}`)
		return time.Since(began)
	}
	signIn()

	const rtt = 300 * time.Millisecond
	f.DelayNetwork(other, edge, rtt)
	eventually("a call is delayed", func() bool { return signIn() >= rtt })
	f.CutNetwork(edge, other)
	eventually("gossip is cut both ways", func() bool { return !sees(edge) && !sees(other) })
	f.RestoreNetwork()
	eventually("the nodes find each other again", func() bool { return sees(edge) && sees(other) })
	signIn()

	require.NoError(t, other.Process().Freeze())
	require.NoError(t, other.Stop(t.Context()), "a frozen node can stop")
	require.NoError(t, other.Start(t.Context()))
	require.True(t, other.Kill())
	require.False(t, other.Kill())
	for _, port := range []string{"admin", "node", "gossip"} {
		taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", other.Address(port))
		if err != nil {
			require.ErrorIs(t, err, syscall.EADDRINUSE, "only another test may have been faster")
			continue
		}
		t.Cleanup(func() { require.NoError(t, taken.Close()) })
	}
	require.NoError(t, other.Start(t.Context()), "a node whose ports were taken while it was down gets new ones")
	eventually("the nodes find each other on the new ports", func() bool { return sees(edge) && sees(other) })
	signIn()
	require.Empty(t, f.Crashes())

	require.NoError(t, syscall.Kill(nodePID(t, other), syscall.SIGKILL))
	require.Equal(t, "signal: killed", other.Process().Wait().String())
	require.Len(t, f.Crashes(), 1)
	require.Equal(t, other.Name, f.Crashes()[0].Node)

	pid := nodePID(t, edge)
	require.NoError(t, edge.Process().Freeze())
	require.NoError(t, end())
	require.False(t, admin.ProcessExists(pid))
	require.NoDirExists(t, f.Dir)
}

// TestFleetOnADatabase checks that a fleet uses its own temporary schemas, and drops only those when it closes.
func TestFleetOnADatabase(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	db, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer db.Close(t.Context())
	_, err = db.Exec(t.Context(), `CREATE SCHEMA "shop_user"`)
	require.NoError(t, err)
	schemas := func() (names string) {
		require.NoError(t, db.QueryRow(t.Context(), `SELECT string_agg(nspname, ' ' ORDER BY nspname) FROM pg_namespace WHERE nspname ~ '^(shop|chaos)_'`).Scan(&names))
		return names
	}
	file := settingsFile(t, "database: "+strconv.Quote(address)+"\ndatabase_prefix: shop_\n")
	_, end := startNodeFleet(t, nodefleet.Options{}, nodefleet.SettingsSources{File: file, Use: []string{"database"}}, "none")
	require.Regexp(t, `^chaos_\w{8}_order chaos_\w{8}_user shop_user$`, schemas())
	require.NoError(t, end())
	require.Equal(t, "shop_user", schemas())
}

// TestAssignModulesToNodes checks how the values of --apart group the modules on nodes.
func TestAssignModulesToNodes(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"":                    "[[gateway registry] [order] [user]]",
		"none":                "[[gateway order registry user]]",
		"user,order registry": "[[gateway] [order user] [registry]]",
		"order user,order":    "the module order twice",
		"gateway":             "not the gateway",
		"order,":              `unknown module ""`,
	} {
		require.Contains(t, fmt.Sprint(testedProgram.AssignModulesToNodes(strings.Fields(flags))), want, flags)
	}
}

func settingsFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "shop.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// TestFleetSettings checks that a fleet omits and reports production settings, and explains invalid ones.
func TestFleetSettings(t *testing.T) {
	t.Parallel()
	p := program.Program{Name: "holon", Modules: kernel.OpenAll(standardModules()...), Brokers: brokers()}
	const production = `
backup: {to: /nowhere, every: &often 2s}
"database": postgres://shop@db.invalid/shop
http:
  addr: ":443"
outlets:
  crm: {webhook: {}}
delivery: {timeout: *often}
gateway:
  acme: {hosts: [shop.invalid], accept_terms: true}
user:
  mail: {url: "https://shop.invalid"}
smtp: {addr: "mail.invalid:587", from: a@shop.invalid}
`
	for _, c := range []struct {
		file string
		from nodefleet.SettingsSources
		want string
	}{
		{production, nodefleet.SettingsSources{}, "settings: backup, database, http, outlets, smtp, gateway.acme.hosts ("},
		{production, nodefleet.SettingsSources{Use: []string{"database", "mail"}}, "settings: backup, http, outlets, gateway.acme.hosts ("},
		{production, nodefleet.SettingsSources{Use: []string{"outlets"}}, "shop.yaml:7:"}, // it has no URL
		{production, nodefleet.SettingsSources{Use: []string{"http"}}, "use one of backup, database"},
		{"name: a\nsmtp: {addr: 'mail.invalid:587', from: a@shop.invalid}", nodefleet.SettingsSources{}, "settings: name, smtp ("},
		{"name: a\nsmtp: {addr: 'mail.invalid:587', from: a@shop.invalid}", nodefleet.SettingsSources{Use: []string{"mail"}}, "settings: name ("},
		{`{"name": "a", "strict": true, "join": ["b.invalid"]}`, nodefleet.SettingsSources{}, "settings: name, join ("},
		{"\uFEFFname: a\r\ncluster: b\r\n", nodefleet.SettingsSources{}, "settings: name, cluster ("},
		{"\xff\xfen\x00a\x00m\x00e\x00:\x00 \x00a\x00", nodefleet.SettingsSources{}, "settings: name ("},
		{"n\x00a\x00m\x00e\x00:\x00 \x00a\x00", nodefleet.SettingsSources{}, "save the file as UTF-8"},
		{"name: a\nuser: {gueses: 1}", nodefleet.SettingsSources{}, "shop.yaml:2:8"},
		{"name: [", nodefleet.SettingsSources{}, "not valid YAML"},
		{"", nodefleet.SettingsSources{Set: []string{"delivery.timeout=soon"}}, "delivery.timeout must be"},
		{"", nodefleet.SettingsSources{Set: []string{"delivery.timeot=1s"}}, "did you mean delivery.timeout?"},
		{"", nodefleet.SettingsSources{Set: []string{"join=b.invalid"}}, "--set join: chaos chooses"},
		{"", nodefleet.SettingsSources{Set: []string{"strict"}}, "key=value"},
		{"", nodefleet.SettingsSources{Defaults: map[string]string{"delivery.timeout": "soon"}, Set: []string{"delivery.timeout=1s", "user.guesses=-1"}}, "user.guesses must"},
	} {
		c.from.File = settingsFile(t, c.file)
		var got string
		if s, err := nodefleet.LoadSettings(p, c.from); err != nil {
			got, _ = exit.MessageAndCode(err)
		} else {
			got = s.OmittedSettingsMessage()
		}
		require.Contains(t, got, c.want)
	}

	gateway := &p.Modules[slices.Index(p.ModuleNames(), "gateway")]
	defaults := gateway.Settings
	gateway.Settings = func() any {
		s := defaults().(*gatewayfx.Settings)
		s.ACME.Hosts = []string{"shop.invalid"}
		s.ACME.AcceptTerms = true
		return s
	}
	s, err := nodefleet.LoadSettings(p, nodefleet.SettingsSources{})
	require.NoError(t, err)
	require.Equal(t, []string{"gateway.acme.hosts"}, s.OmittedKeys, "a default in the program's code")
}

// echoLink returns a connection over links to a server that sends everything back, and a function that sets the link as a fleet does. The
// server also writes what it gets to seen.
func echoLink(t testing.TB, seen io.Writer) (c net.Conn, links *nodefleet.NetworkSimulator, set func(rtt time.Duration, cut bool)) {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		if c, err := ln.Accept(); err == nil {
			_, _ = io.Copy(c, io.TeeReader(c, seen))
			_ = c.Close()
		}
	})
	links, addr := nodefleet.NewNetworkSimulator(), ln.Addr().String()
	t.Cleanup(func() {
		links.Close()
		_ = ln.Close()
		serving.Wait()
	})
	c, err = links.Connect(t.Context(), addr, func() (net.Conn, error) { return new(net.Dialer).DialContext(t.Context(), "tcp", addr) })
	require.NoError(t, err)
	return c, links, func(rtt time.Duration, cut bool) {
		links.ReadFaultUpdates(strings.NewReader(fmt.Sprintf(`{"Links":{%q:{"RTT":%d,"Cut":%t}}}`, addr, rtt, cut)))
	}
}

// writeTimes is a writer that sends the time of each write to the channel, unless the channel is full.
type writeTimes chan time.Time

func (a writeTimes) Write(b []byte) (int, error) {
	select {
	case a <- time.Now():
	default:
	}
	return len(b), nil
}

// TestFleetLinks checks that a cut link holds data back silently and delivers it intact later, and that a delay applies to both
// directions.
func TestFleetLinks(t *testing.T) {
	t.Parallel()
	arrived := make(writeTimes, 1)
	c, links, set := echoLink(t, arrived)
	sent, got := make([]byte, 256<<10), make([]byte, 256<<10)
	_, _ = rand.Read(sent)

	set(0, true)
	require.True(t, links.Drops(c.RemoteAddr()))
	require.False(t, links.Drops(c.LocalAddr()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := links.Connect(ctx, c.RemoteAddr().String(), func() (net.Conn, error) { return nil, io.EOF })
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	_, err = c.Write(sent)
	require.NoError(t, err, "a cut is silent")
	require.NoError(t, c.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
	_, err = c.Read(got)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)

	const rtt = 20 * time.Millisecond
	set(rtt, false)
	require.NoError(t, c.SetReadDeadline(time.Time{}))
	_, err = io.ReadFull(c, got)
	require.NoError(t, err)
	require.True(t, bytes.Equal(sent, got), "what was held arrives whole and in order")

	<-arrived
	began := time.Now()
	_, err = c.Write(sent[:1])
	require.NoError(t, err)
	_, err = c.Read(got)
	require.NoError(t, err)
	require.GreaterOrEqual(t, time.Since(began), rtt)
	require.GreaterOrEqual(t, (<-arrived).Sub(began), rtt/2, "an event must not arrive at once")

	require.NoError(t, c.Close())
	_, err = c.Read(got)
	require.ErrorIs(t, err, net.ErrClosed)
}

// BenchmarkFleetLinks shows how exact a delay is, and that it does not limit throughput.
func BenchmarkFleetLinks(b *testing.B) {
	for _, rtt := range []time.Duration{0, time.Millisecond, 5 * time.Millisecond} {
		for _, size := range []int{1, 8 << 20} {
			b.Run(fmt.Sprintf("%s/%dB", rtt, size), func(b *testing.B) {
				c, _, set := echoLink(b, io.Discard)
				set(rtt, false)
				buffer := make([]byte, size)
				b.SetBytes(int64(size))
				var took []time.Duration
				for b.Loop() {
					began := time.Now()
					_, err := c.Write(buffer)
					require.NoError(b, err)
					_, err = io.ReadFull(c, buffer)
					require.NoError(b, err)
					took = append(took, time.Since(began))
				}
				slices.Sort(took)
				b.ReportMetric(float64(took[len(took)/2].Microseconds()), "median-µs")
			})
		}
	}
}
