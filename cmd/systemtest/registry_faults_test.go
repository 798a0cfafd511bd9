//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/transport/runtime/testkit/testenv"
)

// TestRegistryFleet checks that three registry nodes keep correct lists while they are killed and restarted at random. A live instance
// may be missing for one heartbeat, and a dead one listed for its TTL plus 5 s. In the end all nodes must list the same.
func TestRegistryFleet(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	const services, ttl, beat, lasts = 1000, 30, 10 * time.Second, time.Minute // lasts exceeds the time that a stopped instance stays listed
	r := startRegistries(t, 3)
	h := startLeaseHolders(t, r, services, ttl, beat)
	o := startObserver(t, h, time.Second)
	registered := func(i int) bool {
		all, err := r.leases(r.url(i))
		return err == nil && len(all) == len(h.all)
	}
	require.Eventually(t, func() bool { return registered(0) && registered(1) && registered(2) }, 3*beat, 50*time.Millisecond)

	before := make([]resourceUsage, 3)
	began := time.Now()
	h.stopSome(false, h.all[:len(h.all)/10]...)
	h.stopSome(true, h.all[len(h.all)-len(h.all)/20:]...)
	kills := 0
	for time.Since(began) < lasts {
		victims := rand.Perm(3)[:1+rand.IntN(2)] // one node always survives
		for _, i := range victims {
			before[i] = readUsage(r.nodes[i]).add(before[i])
			r.kill(i)
			kills++
		}
		<-time.After(time.Duration(rand.Int64N(int64(4 * time.Second))))
		for _, i := range victims {
			r.start(i)
		}
		<-time.After(time.Duration(rand.Int64N(int64(6 * time.Second))))
	}
	t.Logf("%d kills within %s", kills, time.Since(began).Round(time.Second))
	t.Logf("all list the same after %s of quiet", o.awaitAgreement(beat).Round(time.Millisecond))
	o.stop()
	h.stopAll()
	var late time.Duration
	for _, l := range h.all {
		late = max(late, l.longestGap)
	}
	for i, p := range r.nodes {
		t.Logf("r%d: %s", i+1, readUsage(p).add(before[i]))
	}
	t.Logf("%d looks; missing for %s at the most (%s), dead and listed for %s (%s), %s between two beats", o.polls,
		o.missing, o.missingLease, o.lingering, o.lingeringLease, late.Round(time.Millisecond))
	require.Empty(t, o.pollErrors, "nodes that are ready answer")
	require.LessOrEqual(t, o.missing, beat, o.missingLease)
	require.LessOrEqual(t, o.lingering, time.Duration(ttl)*time.Second+5*time.Second, o.lingeringLease)
}

// TestRegistryGuard checks that the registry keeps all leases, and logs it, when all clients stop renewing at once. That is more
// likely a network fault than the death of all instances. Under make prove it checks that leases still expire when only a third stops.
func TestRegistryGuard(t *testing.T) {
	testenv.Deep(t) // not parallel: it checks a promised duration
	const ttl, size = 10, 15
	r := startRegistries(t, 2)
	h := startLeaseHolders(t, r, size/3, ttl, 2*time.Second)
	states := func(i int) map[string]int {
		n := make(map[string]int)
		for _, l := range r.mustLeases(i) {
			n[l.State]++
		}
		return n
	}
	on := func(timeout time.Duration, want map[string]int, why string) {
		t.Helper()
		for i := range r.nodes {
			require.Eventually(t, func() bool { return maps.Equal(want, states(i)) }, timeout, 50*time.Millisecond, "r%d: %s %v", i+1, why, states(i))
		}
	}
	on(time.Minute, map[string]int{"ready": size}, "all are registered")

	h.stopAll()
	silent := time.Now()
	on(ttl*time.Second+5*time.Second, map[string]int{"overdue": size}, "all are kept, and shown to be late")
	t.Logf("overdue %s after the last heartbeat", time.Since(silent).Round(100*time.Millisecond))
	<-time.After(testDuration(0, time.Until(silent.Add(ttl*time.Second+5*time.Second))))
	for i, p := range r.nodes {
		require.Equal(t, map[string]int{"overdue": size}, states(i))
		p.AwaitOutput("REGISTRY GUARD HOLDS", `ERR`)
	}

	h = startLeaseHolders(t, r, size/3, ttl, 2*time.Second)
	on(time.Minute, map[string]int{"ready": size}, "who comes again is late no more")
	if !testenv.Proving() {
		return
	}
	for _, p := range r.nodes {
		p.AwaitOutput("registry guard has ended")
	}
	h.stopSome(false, h.all[:size/3]...)
	stopped := time.Now()
	on(ttl*time.Second+5*time.Second, map[string]int{"ready": size - size/3}, "a third that stops is dead")
	require.LessOrEqual(t, time.Since(stopped), ttl*time.Second+5*time.Second)
	t.Logf("a third was gone %s after its last heartbeat", time.Since(stopped).Round(100*time.Millisecond))
}

// TestRegistryRestartedOneByOne checks that a restarted registry node has all leases when it becomes ready. No client renews
// meanwhile, so the leases must come from the other nodes.
func TestRegistryRestartedOneByOne(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	r := startRegistries(t, 3)
	for i := range 500 {
		r.lease(0, fmt.Sprintf("svc-%d", i%100), fmt.Sprint(i/100), 600)
	}
	for i := range r.nodes {
		require.Eventually(t, func() bool { return len(r.mustLeases(i)) == 500 }, time.Minute, 20*time.Millisecond)
	}
	for round := range 2 {
		for i := range r.nodes {
			r.kill(i)
			r.start(i)
			require.Len(t, r.mustLeases(i), 500, "r%d is ready, in round %d", i+1, round+1)
		}
	}
}

// TestRegistryPartition checks that three partitioned registry nodes each accept changes, and agree on all of them after the partition
// ends.
func TestRegistryPartition(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		c := startPartitionCluster(m)
		for i := range 3 {
			c.putLease(i, fmt.Sprintf("before-%d", i), "1.0.0")
			c.putLease(i, fmt.Sprintf("stays-%d", i), "1.0.0")
		}
		c.awaitInstances("before the cut", "before-0", "before-1", "before-2", "stays-0", "stays-1", "stays-2")

		c.setConnected(false)
		began := time.Now()
		for i := range 3 {
			c.putLease(i, fmt.Sprintf("during-%d", i), "1.0.0")
			c.putLease(i, "both", fmt.Sprintf("1.0.%d", i))
			c.expect(i, 204, "DELETE", instancePath("shop", fmt.Sprintf("before-%d", i)), "")
		}
		if testenv.Proving() { // the short partition ends before the nodes declare each other dead
			c.awaitIsolated(time.Minute)
			t.Logf("each has given up the others %s after the cut", time.Since(began).Round(100*time.Millisecond))
		}
		<-time.After(time.Until(began.Add(testDuration(2*time.Second, 40*time.Second))))
		for i := range 3 {
			want := []string{"both", fmt.Sprintf("during-%d", i), "stays-0", "stays-1", "stays-2"}
			for j := range 3 {
				if j != i {
					want = append(want, fmt.Sprintf("before-%d", j))
				}
			}
			slices.Sort(want)
			if got := slices.Sorted(maps.Keys(c.shopInstances(i))); !slices.Equal(got, want) {
				m.fail("r%d cannot know more than %v, but says %v", i, want, got)
			}
		}

		c.setConnected(true)
		healed := time.Now()
		c.awaitInstances("after the cut", "both", "during-0", "during-1", "during-2", "stays-0", "stays-1", "stays-2")
		t.Logf("all know the same %s after it was healed", time.Since(healed).Round(100*time.Millisecond))
	})
}

// partitionCluster is three registry nodes whose addresses can be removed to partition them.
type partitionCluster struct {
	*machine
	folder, token string
}

func startPartitionCluster(m *machine) *partitionCluster {
	c := &partitionCluster{machine: m, folder: m.t.TempDir()}
	c.setConnected(true)
	for i, modules := range []string{"gateway,registry,user", "gateway,registry", "gateway,registry"} {
		ip := fmt.Sprintf("10.9.0.%d:", i+1)
		c.run(fmt.Sprintf("r%d", i), c.folder, "-m", modules, "--insecure-network", "--gossip-addr", ip+"7946", "--node-addr", ip+"7947",
			"--http-addr", c.httpAddr(i), "--admin-addr", fmt.Sprintf("127.0.0.1:%d", 9000+i), "--join", "10.9.0.1")
	}
	for i := range 3 {
		c.awaitMembers(c.folder, fmt.Sprintf("r%d", i), "r0", "r1", "r2")
	}
	account := `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`
	c.expect(0, 201, "POST", "/users", account)
	runHolon(m.t, "user", "promote", "ada@example.com", "--data-dir", c.running["r0"].Dir, "--node", "r0")
	var session struct {
		Token string `json:"access_token"`
	}
	c.decode(c.expect(0, 201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`), &session)
	c.token = session.Token
	return c
}

func (c *partitionCluster) httpAddr(i int) string { return fmt.Sprintf("127.0.0.1:%d", 8000+i) }

// setConnected adds or removes the addresses of all nodes.
func (c *partitionCluster) setConnected(up bool) {
	for i := range byte(3) {
		if err := setLoopbackAddress(i+1, [4]byte{10, 9, 0, i + 1}, up); err != nil {
			c.fail("address 10.9.0.%d: %v", i+1, err)
		}
	}
}

func (c *partitionCluster) putLease(i int, id, version string) {
	c.expect(i, 200, "PUT", instancePath("shop", id), fmt.Sprintf(`{"address":"127.0.0.1:9","version":%q,"ttl_seconds":300}`, version))
}

// expect sends a request to node i, and requires a status. It retries while the node is unavailable.
func (c *partitionCluster) expect(i, code int, method, path, body string) []byte {
	return c.machine.expect(c.httpAddr(i), code, method, path, c.token, body)
}

func (c *partitionCluster) decode(raw []byte, into any) {
	if err := json.Unmarshal(raw, into); err != nil {
		c.fail("%v: %s", err, raw)
	}
}

// shopInstances returns the instances of the service shop that node i lists, by id.
func (c *partitionCluster) shopInstances(i int) map[string]registry.Instance {
	var l registry.Listing
	c.decode(c.expect(i, 200, "GET", "/registry/services/shop", ""), &l)
	out := make(map[string]registry.Instance)
	for _, i := range l.Instances {
		out[i.ID] = i
	}
	return out
}

// awaitInstances waits until every node lists exactly these instances, with the same details.
func (c *partitionCluster) awaitInstances(when string, want ...string) {
	c.await(time.Minute, when, func() (bool, string) {
		first := c.shopInstances(0)
		text := fmt.Sprint(first)
		same := slices.Equal(slices.Sorted(maps.Keys(first)), want)
		for i := 1; i < 3; i++ {
			other := fmt.Sprint(c.shopInstances(i))
			same = same && other == fmt.Sprint(first)
			text += "\n" + other
		}
		return same, text
	})
}

// awaitIsolated waits until no node sees another as ready.
func (c *partitionCluster) awaitIsolated(timeout time.Duration) {
	c.await(timeout, "alone", func() (bool, string) {
		var text strings.Builder
		for i := range 3 {
			var r registry.NodesReply
			c.decode(c.expect(i, 200, "GET", "/registry/nodes", ""), &r)
			for _, n := range r.Nodes {
				if n.Name != fmt.Sprintf("r%d", i) && n.State == "ready" {
					fmt.Fprintf(&text, "r%d sees %s; ", i, n.Name)
				}
			}
		}
		return text.Len() == 0, text.String()
	})
}

func (c *partitionCluster) await(timeout time.Duration, what string, reached func() (bool, string)) {
	is, text := reached()
	for over := time.Now().Add(timeout); !is && time.Now().Before(over); is, text = reached() {
		<-time.After(20 * time.Millisecond)
	}
	if !is {
		c.fail("%s: %s", what, text)
	}
}

// TestRegistryClockSkew checks that leases work between registry nodes whose clocks are far apart. Expiry depends only on the time
// that passes on one node, and the last write wins whatever its writer's clock shows.
//
// A process cannot be given its own clock, because static binaries read the kernel's. So the test builds the program with a patched
// time.Now (go build -overlay), which recompiles everything.
func TestRegistryClockSkew(t *testing.T) {
	testenv.LongProof(t)
	program := buildSkewed(t)
	t.Parallel()
	const ttl, beat = 10, 2 * time.Second
	off := 25 * time.Minute // certificates let the clocks of whole nodes differ by an hour
	shifts := []time.Duration{off, 0, -off}
	r := startRegistriesWith(t, len(shifts), func(i int, c *exec.Cmd) {
		c.Path = program
		c.Env = append(c.Env, "CLOCK_SHIFT="+shifts[i].String())
	})
	for i, shift := range shifts {
		id := string('a' + rune(i))
		r.lease(i, "clock", id, 60)
		since := r.mustLeases(i)["clock/"+id].Since
		require.WithinDuration(t, time.Now().Add(shift), since, time.Minute, "r%d has the clock that it was given", i+1)
	}
	for i := range shifts { // a deregistration wins over a known write from another clock
		key, at := "clock/"+string('a'+rune(i)), (i+1)%3
		require.Eventually(t, func() bool { _, is := r.mustLeases(at)[key]; return is }, 5*time.Second, 20*time.Millisecond, "%s at r%d", key, at+1)
		r.deregister(at, "clock", string('a'+rune(i)))
	}
	for round := range 6 { // the last write wins
		at := round % 3
		r.lease(at, "row", "one", 60+round)
		for i := range shifts {
			require.Eventually(t, func() bool { return r.mustLeases(i)["row/one"].TTL == 60+round }, 5*time.Second, 20*time.Millisecond,
				"r%d after r%d has written", i+1, at+1)
		}
	}
	r.deregister(0, "row", "one")

	h := startLeaseHolders(t, r, 10, ttl, beat)
	o := startObserver(t, h, 200*time.Millisecond)
	o.awaitAgreement(3 * beat)
	h.stopSome(false, h.all[:6]...)
	h.stopSome(true, h.all[6:9]...)
	stopped := time.Now()
	for i := range shifts { // each node gets the leases from nodes with other clocks
		r.kill(i)
		r.start(i)
	}
	<-time.After(time.Minute)
	o.awaitAgreement(ttl*time.Second + 5*time.Second)
	t.Logf("all list the same, those that live, %s after others were stopped", time.Since(stopped).Round(10*time.Millisecond))
	o.stop()
	t.Logf("%d looks; missing for %s at the most (%s), dead and listed for %s (%s)", o.polls, o.missing, o.missingLease, o.lingering, o.lingeringLease)
	require.Empty(t, o.pollErrors, "nodes that are ready answer")
	require.LessOrEqual(t, o.missing, beat, o.missingLease)
	require.LessOrEqual(t, o.lingering, ttl*time.Second+5*time.Second, o.lingeringLease)
}

// buildSkewed builds the program with a clock that the variable CLOCK_SHIFT offsets.
func buildSkewed(t *testing.T) string {
	t.Helper()
	file, from, to := filepath.Join(goRoot(t), "src", "time", "time.go"), "mono := runtimeNow()\n", "mono := runtimeNow()\n\tsec += shift\n"
	beside := "package time\n\nimport \"syscall\"\n\nvar shift = readShift()\n\nfunc readShift() int64 {\n" +
		"\ttext, _ := syscall.Getenv(\"CLOCK_SHIFT\")\n\td, _ := ParseDuration(text)\n\treturn int64(d / Second)\n}\n"
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(text), from), "%s reads the clock in another way: %q", file, from)
	dir := t.TempDir()
	put := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{
		file: put("replaced.go", strings.Replace(string(text), from, to, 1)), filepath.Join(filepath.Dir(file), "shift.go"): put("shift.go", beside),
	}})
	require.NoError(t, err)
	program, err := goBuild("../holon", "holon-skewed", "-overlay", put("overlay.json", string(overlay)))
	require.NoError(t, err)
	return program
}

func goRoot(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOROOT").Output()
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}
