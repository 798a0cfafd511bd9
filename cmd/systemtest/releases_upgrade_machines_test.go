//go:build linux

package systemtest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"holon/transport/runtime/testkit/testenv"
)

// TestMachinesAreUpgraded checks that the gateway's signature of a principal is accepted at every step of an upgrade on three
// machines. After each step, a user who is unknown to order places an order. So order calls user, which must accept the signature
// whichever release has made or forwarded it.
func TestMachinesAreUpgraded(t *testing.T) {
	testenv.Deep(t)
	before := buildRelease(t, latestRelease)
	t.Parallel()
	onMachine(t, func(m *machine) {
		const web, admin = "127.0.0.1:8000", "127.0.0.1:8101"
		type place struct{ name, folder, modules, ip string }
		places := []place{
			{"a", m.t.TempDir(), "gateway,registry", "10.9.0.1"}, {"b", m.t.TempDir(), "user", "10.9.0.2"}, {"c", m.t.TempDir(), "order", "10.9.0.3"},
		}
		start := func(release string, p place, more ...string) {
			m.release = release
			m.run(p.name, p.folder, append([]string{"-m", p.modules, "--listen", p.ip, "--http-addr", web}, more...)...)
		}
		for i, p := range places {
			if err := setLoopbackAddress(byte(i+1), [4]byte{10, 9, 0, byte(i + 1)}, true); err != nil {
				m.fail("address: %v", err)
			}
			var more []string
			if i > 0 {
				made := m.createToken(places[0].folder, p.modules)
				more = []string{"--join", made.Join, "--token", made.Token}
			}
			start(before, p, more...)
			m.awaitMembers(places[0].folder, "a", []string{"a", "b", "c"}[:i+1]...)
		}
		people := 0
		order := func() {
			tell := func(command string) {
				if output, code := m.runCommand(places[0].folder, command, "b"); code != 0 {
					m.fail("%s: %s", command, output)
				}
			}
			tell("drain") // so that order gets no event about the new account
			people++
			_, token := m.signUpAs(web, fmt.Sprintf("user%d@example.com", people))
			m.expect(web, 201, "POST", "/orders", token, oneBookOrder)
			tell("undrain")
		}
		proofs := func(signed int) {
			output := string(m.expect(admin, 200, "GET", "/metrics", "", ""))
			for proof, n := range map[string]int{"signed": signed, "unsigned": 0, "refused": 0} {
				if line := fmt.Sprintf(`holon_call_principals_total{proof="%s"} %d`, proof, n); !strings.Contains(output, line+"\n") {
					m.fail("not %s, but %s", line, output)
				}
			}
		}
		for step, at := range []int{1, 2, 0} { // the gateway, which signs, comes last
			m.stop(places[at].name, syscall.SIGTERM)
			start(binary, places[at], "--admin-addr", fmt.Sprintf("127.0.0.1:%d", 8100+at))
			m.awaitMembers(places[0].folder, "a", "a", "b", "c")
			order()
			proofs(step + 1)
		}
	})
}
