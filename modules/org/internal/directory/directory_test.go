package directory

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/org"
	"holon/modules/org/internal/secret"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// fakeModule has the members of the organisations "north" and "south". It reads its state when a call begins, and then delays the reply.
type fakeModule struct {
	mu        sync.Mutex
	roles     map[string][]string // by "org/user"
	log       []string
	mark      string
	isDown    bool
	keyExpiry *time.Time

	findDelay, pollDelay time.Duration
	finds, polls         int
}

var errDown = status.New(status.Unavailable, "", "the module is down")

func (m *fakeModule) with(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *fakeModule) set(id, user string, roles ...string) {
	m.with(func() {
		m.roles[id+"/"+user] = roles
		m.log = append(m.log, id)
	})
}

func (m *fakeModule) calls() (finds, polls int) {
	m.with(func() { finds, polls = m.finds, m.polls })
	return finds, polls
}

func (m *fakeModule) position() org.Position {
	return org.Position{Seq: int64(len(m.log)), Mark: m.mark}
}

func (m *fakeModule) FindAccess(_ context.Context, q org.AccessQuery) (a org.Access, err error) {
	var delay time.Duration
	m.with(func() {
		m.finds++
		roles := m.roles[q.Org+"/"+q.User]
		a = org.Access{Org: q.Org, IsMember: roles != nil, Roles: roles, Position: m.position()}
		delay = m.findDelay
		if m.isDown {
			err = errDown
		}
	})
	<-time.After(delay)
	return a, err
}

func (m *fakeModule) CheckKey(context.Context, org.KeyQuery) (a org.Access, err error) {
	m.with(func() {
		m.finds++
		a = org.Access{Org: "north", IsMember: true, ExpiresAt: m.keyExpiry, Position: m.position()}
		if !time.Now().Before(*m.keyExpiry) {
			err = status.New(status.Unauthenticated, "", "the key has expired")
		}
	})
	return a, err
}

func (m *fakeModule) ListChanges(ctx context.Context, after org.Position) (c org.Changes, err error) {
	var delay time.Duration
	m.with(func() {
		m.polls++
		delay = m.pollDelay
		switch {
		case m.isDown:
			err = errDown
		case after.Mark != m.mark:
			c.IsLost = true
		default:
			c = org.Changes{Orgs: m.log[after.Seq:], Position: m.position()}
		}
	})
	select {
	case <-time.After(delay):
		return c, err
	case <-ctx.Done():
		return c, ctx.Err()
	}
}

// run runs a test in a bubble, with a started directory. Ada is a nurse in both organisations.
func run(t *testing.T, test func(*testing.T, *Directory, *fakeModule)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &fakeModule{roles: make(map[string][]string)}
		m.set("north", "ada", "nurse")
		m.set("south", "ada", "nurse")
		d := New(m, []string{"nurse"}, slog.New(slog.DiscardHandler))
		require.NoError(t, d.Start(t.Context()))
		defer d.Stop()
		test(t, d, m)
	})
}

func find(t *testing.T, d *Directory, id, user string) (web.Membership[string], error) {
	return d.Find(t.Context(), web.TenantQuery{Name: id, Caller: contract.Principal{Subject: user}, Rule: org.InPath("nurse")})
}

func isNurse(t *testing.T, d *Directory, id, user string) bool {
	t.Helper()
	m, err := find(t, d, id, user)
	require.NoError(t, err)
	return admits(org.InPath("nurse"), m)
}

func TestOnlyChangesCauseCalls(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		for range 30 {
			require.True(t, isNurse(t, d, "north", "ada"))
			require.True(t, isNurse(t, d, "south", "ada"))
			synctest.Sleep(time.Second)
		}
		m.set("north", "ada")
		synctest.Sleep(time.Second)
		require.False(t, isNurse(t, d, "north", "ada"))
		require.True(t, isNurse(t, d, "south", "ada"))
		finds, polls := m.calls()
		require.Equal(t, 3, finds)
		require.Equal(t, 31, polls)
	})
}

func TestNewRoleWorksAtOnce(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		m.set("north", "bo", "clerk")
		_, err := d.Find(t.Context(), web.TenantQuery{Name: "north", Caller: contract.Principal{Subject: "bo"}, Rule: org.InPath()})
		require.NoError(t, err)
		m.set("north", "bo", "nurse")
		require.True(t, isNurse(t, d, "north", "bo"))
	})
}

func TestIdleDirectoryDoesNotPoll(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		require.False(t, isNurse(t, d, "north", "outsider"))
		synctest.Sleep(time.Hour)
		_, polls := m.calls()
		require.Zero(t, polls)

		require.True(t, isNurse(t, d, "north", "ada"))
		synctest.Sleep(time.Hour)
		_, polls = m.calls()
		require.Equal(t, 61, polls)
		m.set("north", "ada")
		require.False(t, isNurse(t, d, "north", "ada"))
	})
}

func TestOutageAdmitsNobody(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		require.True(t, isNurse(t, d, "north", "ada"))
		require.True(t, isNurse(t, d, "south", "ada"))
		m.with(func() { m.isDown = true })
		m.set("north", "ada")
		synctest.Sleep(maxPollAge - 1)
		require.True(t, isNurse(t, d, "south", "ada"))
		synctest.Sleep(1)
		_, err := find(t, d, "south", "ada")
		require.ErrorIs(t, err, errDown)

		m.with(func() { m.isDown = false })
		require.True(t, isNurse(t, d, "south", "ada"))
		require.False(t, isNurse(t, d, "north", "ada"))
	})
}

// A poll that has read the log before a removal must not prolong the results from the time of its reply.
func TestSlowPoll(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		m.with(func() { m.pollDelay = 1900 * time.Millisecond })
		require.True(t, isNurse(t, d, "north", "ada"))
		synctest.Sleep(pollInterval)
		m.set("north", "ada")
		synctest.Sleep(maxPollAge)
		require.False(t, isNurse(t, d, "north", "ada"))
	})
}

// A lookup reads Ada's role, a poll reports its loss, and only then does the lookup's reply arrive.
func TestSlowLookup(t *testing.T) {
	for name, lose := range map[string]func(*fakeModule){
		"removal": func(m *fakeModule) { m.set("north", "ada") },
		"restore": func(m *fakeModule) {
			m.with(func() {
				m.mark = "restored"
				m.log = m.log[:1]
				delete(m.roles, "north/ada")
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, d *Directory, m *fakeModule) {
				require.True(t, isNurse(t, d, "south", "ada"))
				m.with(func() { m.findDelay = 1500 * time.Millisecond })
				var lookup sync.WaitGroup
				lookup.Go(func() { _, _ = find(t, d, "north", "ada") })
				synctest.Wait()
				m.with(func() { m.findDelay = 0 })
				lose(m)
				synctest.Sleep(pollInterval)
				require.True(t, isNurse(t, d, "south", "ada"))
				lookup.Wait()
				require.False(t, isNurse(t, d, "north", "ada"))
			})
		})
	}
}

func TestRestoreDropsAllResults(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		require.True(t, isNurse(t, d, "north", "ada"))
		m.with(func() {
			m.mark = "restored"
			clear(m.roles)
		})
		synctest.Sleep(pollInterval)
		require.False(t, isNurse(t, d, "north", "ada"))
	})
}

func TestKeyExpires(t *testing.T) {
	run(t, func(t *testing.T, d *Directory, m *fakeModule) {
		require.False(t, d.IsKey("holon_aaaaaaaaaaaaaaaa_aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"))

		m.with(func() { m.keyExpiry = new(time.Now().Add(10 * time.Second)) })
		id, text := secret.NewKey()
		require.True(t, d.IsKey(text))
		for range 10 {
			p, err := d.AuthenticateKey(t.Context(), text)
			require.NoError(t, err)
			require.Equal(t, id, p.Key)
			synctest.Sleep(time.Second)
		}
		finds, _ := m.calls()
		require.Equal(t, 1, finds)
		_, err := d.AuthenticateKey(t.Context(), text)
		require.Equal(t, status.Unauthenticated, status.CodeOf(err))
	})
}

func TestCacheIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c cache
		for i := range maxEntries + 10 {
			c.put(org.AccessQuery{User: fmt.Sprint(i)}, org.Access{}, time.Now())
		}
		require.Len(t, c.entries, maxEntries)
	})
}
