package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkProxy has wrk ask a bare net/http service over 64 connections through a gateway, nginx, Caddy and a bare proxy. They take turns, and
// what is reported are medians of ratios within one turn, so that it matters little what else the machine does: the requests a
// second, and the CPU time for each of what stands in between and of the service behind it.
func BenchmarkProxy(b *testing.B) {
	for _, name := range []string{"nginx", "wrk"} {
		if _, err := exec.LookPath(name); err != nil {
			b.Skip(name + " is not installed: apt-get install " + name)
		}
	}
	up := startPeer(b)
	text := "gateway:\n  rate_limits: [{name: default, for: ['service:guarded'], requests: 1000000, per: 1s}]\n  routes:\n" +
		routeTo("plain", "/plain/{id}", "http://"+up.addr) + strings.Replace(routeTo("guarded", "/guarded/{id}", "http://"+up.addr), "auth: none, ", "", 1)
	dir := b.TempDir()
	node := launch(b, dir, "--config", configFile(b, dir, text), "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0")
	node.await()
	ada := &person{t: b, url: node.URL}
	ada.register("ada@example.com")
	all := []contender{{"holon", node.URL, node.cmd.Process.Pid}, startNginx(b, up.addr)}
	if caddy, ok := startCaddy(b, up.addr); ok {
		all = append(all, caddy)
	}
	bare := startPeer(b, up.addr)
	withBare := append(slices.Clip(all), contender{"bare", "http://" + bare.addr, bare.pid})
	b.Run("get", func(b *testing.B) { compare(b, up, withBare, "/plain/u1", "") })
	b.Run("post", func(b *testing.B) {
		compare(b, up, all, "/plain/u1", "", "-s", filepath.Join("testdata", "wrk", "upload.lua"))
	})
	b.Run("get-with-token", func(b *testing.B) { compare(b, up, all, "/guarded/u1", ada.token) })
}

// contender is what may stand between clients and a service.
type contender struct {
	name, url string
	pid       int
}

// compare reports how the first does beside each of the others.
func compare(b *testing.B, up peer, all []contender, path, token string, args ...string) {
	const rounds = 7
	ratios := make(figures)
	for range b.N {
		for round := range rounds + 1 {
			var rate, cpu, behind []float64
			for _, c := range all {
				began, beganBehind := cpuOfFamily(b, c.pid), cpuOf(b, up.pid)
				r := wrkGet(b, c.url+path, token, 1, args...)
				rate = append(rate, r)
				cpu = append(cpu, float64((cpuOfFamily(b, c.pid)-began).Microseconds())/r)
				behind = append(behind, float64((cpuOf(b, up.pid)-beganBehind).Microseconds())/r)
			}
			if round == 0 {
				continue // connections were opened, and buffers became as large as they will be
			}
			ratios.add("cpu-µs/op", cpu[0])
			for i, c := range all[1:] {
				ratios.add("x-"+c.name+"-rate", rate[0]/rate[i+1])
				ratios.add("x-"+c.name+"-cpu", cpu[0]/cpu[i+1])
				ratios.add("x-"+c.name+"-upstream-cpu", behind[0]/behind[i+1])
			}
		}
	}
	ratios.report(b)
}

// cpuOfFamily is the CPU time of a process and its children.
func cpuOfFamily(b *testing.B, pid int) time.Duration {
	sum := cpuOf(b, pid)
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", pid)) // a system without it has no workers to count
	for child := range strings.FieldsSeq(string(children)) {
		pid, err := strconv.Atoi(child)
		require.NoError(b, err)
		sum += cpuOf(b, pid)
	}
	return sum
}

// freeAddr is where nobody listens.
func freeAddr(b testing.TB) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	require.NoError(b, ln.Close())
	return ln.Addr().String()
}

// startNginx puts an nginx with kept connections and no logs in front of an address.
func startNginx(b *testing.B, to string) contender {
	dir, at := b.TempDir(), freeAddr(b)
	conf := fmt.Sprintf(`daemon off; worker_processes auto; pid %[1]s/pid; error_log /dev/null;
events { worker_connections 1024; }
http { access_log off; client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
  keepalive_requests 100000000;
  upstream service { server %[2]s; keepalive 256; keepalive_requests 100000000; }
  server { listen %[3]s; location / { proxy_pass http://service; proxy_http_version 1.1; proxy_set_header Connection ""; } } }`, dir, to, at)
	file := filepath.Join(dir, "nginx.conf")
	require.NoError(b, os.WriteFile(file, []byte(conf), 0o600))
	return startProxy(b, "nginx", at, exec.Command("nginx", "-c", file, "-p", dir))
}

// startCaddy does the same with Caddy, which is built from a module of its own: holon needs none of it.
func startCaddy(b *testing.B, to string) (contender, bool) {
	dir, at := b.TempDir(), freeAddr(b)
	build := exec.CommandContext(b.Context(), "go", "tool", "-n", "caddy")
	build.Dir = filepath.Join("..", "..", "modules", "gateway", "peers")
	built, err := build.Output()
	if err != nil {
		b.Logf("without Caddy, which could not be built: %v", err)
		return contender{}, false
	}
	conf := fmt.Sprintf(`{
	admin off
	auto_https off
	persist_config off
	default_bind 127.0.0.1
	log {
		output discard
	}
}
http://%s {
	reverse_proxy %s {
		transport http {
			compression off
			keepalive_idle_conns_per_host 512
		}
	}
}
`, at, to)
	file := filepath.Join(dir, "Caddyfile")
	require.NoError(b, os.WriteFile(file, []byte(conf), 0o600))
	cmd := exec.Command(strings.TrimSpace(string(built)), "run", "--config", file, "--adapter", "caddyfile")
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
	return startProxy(b, "caddy", at, cmd), true
}

// startProxy returns when a proxy takes connections. It ends by a signal, not with a context: nginx has to end its workers.
func startProxy(b *testing.B, name, at string, cmd *exec.Cmd) contender {
	require.NoError(b, cmd.Start())
	b.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
	})
	require.Eventually(b, func() bool {
		resp, err := http.DefaultClient.Do(newRequest(b, http.MethodGet, "http://"+at+"/plain/u1", "", ""))
		if err == nil {
			_ = resp.Body.Close()
		}
		return err == nil
	}, 10*time.Second, 10*time.Millisecond)
	return contender{name, "http://" + at, cmd.Process.Pid}
}
