package systemtest

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// BenchmarkProxy compares the gateway with other proxies in front of a bare service, with 64 requests at a time. It reports requests a
// second, and the CPU time per request of the proxy and of the service. The proxies take turns, and each figure is the median of the
// ratios within a round, so other load on the machine matters little.
//
// The service sends a small response. HTTP/1.1 uses 64 connections. HTTP/2 and gRPC use 8 connections with TLS and 8 streams each, and
// reach the service without TLS. The benchmark uses the caddy on PATH or builds one, and includes nginx if that is installed.
// HOLON_BENCH_EARLIER names an earlier holon binary to compare with.
//
// The bare proxy has no checks, time limits or records, so it shows the cost that any proxy has. The gateway adds each request's ID,
// metrics, records and time limits.
func BenchmarkProxy(b *testing.B) {
	b.Run("http1", benchmarkHTTP1)
	b.Run("http2", benchmarkHTTP2)
}

// benchmarkHTTP1 uses wrk against a net/http service without TLS. It compares with Caddy, a bare proxy, and nginx if that is
// installed.
func benchmarkHTTP1(b *testing.B) {
	skipWithout(b, "wrk", "wrk")
	up := startBenchServer(b)
	text := "gateway:\n  rate_limits: [{name: default, for: ['service:guarded'], requests: 1000000, per: 1s}]\n  routes:\n" +
		routeYAML("plain", "/plain/{id}", "http://"+up.addr) + strings.Replace(routeYAML("guarded", "/guarded/{id}", "http://"+up.addr), "auth: none, ", "", 1)
	all := []benchProxy{startGateway(b, "holon", binary, text)}
	if earlier := os.Getenv(earlierBinaryVariable); earlier != "" {
		all = append(all, startGateway(b, "earlier", earlier, text))
	}
	tokens := make(map[string]string)
	for _, gateway := range all {
		ada := &apiClient{t: b, url: "http://" + gateway.addr}
		ada.register("ada@example.com")
		tokens[gateway.name] = ada.token
	}
	if _, err := exec.LookPath("nginx"); err == nil {
		all = append(all, startNginx(b, up.addr))
	}
	if caddy, ok := startCaddy(b, "http", caddyProxy(up.addr)); ok {
		all = append(all, caddy)
	}
	bare := startBenchServer(b, up.addr)
	b.Run("get", func(b *testing.B) {
		compareProxies(b, up, append(slices.Clip(all), benchProxy{"bare", bare.addr, bare.pid}), func(c benchProxy) float64 {
			return wrkGet(b, "http://"+c.addr+"/plain/u1", "", 1)
		})
	})
	b.Run("post", func(b *testing.B) {
		compareProxies(b, up, all, func(c benchProxy) float64 {
			return wrkGet(b, "http://"+c.addr+"/plain/u1", "", 1, "-s", filepath.Join("testdata", "wrk", "upload.lua"))
		})
	})
	b.Run("get-with-token", func(b *testing.B) {
		compareProxies(b, up, all, func(c benchProxy) float64 {
			return wrkGet(b, "http://"+c.addr+"/guarded/u1", cmp.Or(tokens[c.name], tokens["holon"]), 1)
		})
	})
}

// benchmarkHTTP2 uses h2load over TLS, and compares with Caddy. The services are net/http over HTTP/1.1 and grpc-go, both without TLS.
func benchmarkHTTP2(b *testing.B) {
	skipWithout(b, "h2load", "nghttp2-client")
	const method = "/grpc.health.v1.Health/Check"
	web, grpc, dir := startBenchServer(b), startBenchServer(b, grpcServerArg), b.TempDir()
	writeCertificate(b, dir, benchHost)
	cert, key := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	all := []benchProxy{startGateway(b, "holon", binary, fmt.Sprintf("gateway:\n  tls: {cert_file: %q, key_file: %q}\n  routes:\n", cert, key)+
		routeYAML("plain", "/plain/{id}", "http://"+web.addr)+strings.Replace(routeYAML("grpc", method, "http://"+grpc.addr), "auth:", "grpc: true, auth:", 1))}
	if caddy, ok := startCaddy(b, "https", fmt.Sprintf("tls %q %q\nreverse_proxy %s h2c://%s\n%s", cert, key, method, grpc.addr, caddyProxy(web.addr))); ok {
		all = append(all, caddy)
	}
	upload, message := filepath.Join(dir, "upload"), filepath.Join(dir, "message")
	require.NoError(b, os.WriteFile(upload, make([]byte, 1000), 0o600))
	require.NoError(b, os.WriteFile(message, make([]byte, 5), 0o600)) // an empty message behind its prefix
	b.Run("get", func(b *testing.B) {
		compareProxies(b, web, all, func(c benchProxy) float64 { return h2load(b, "https://"+c.addr+"/plain/u1", 100) })
	})
	b.Run("post", func(b *testing.B) {
		compareProxies(b, web, all, func(c benchProxy) float64 { return h2load(b, "https://"+c.addr+"/plain/u1", 0, "-d", upload) })
	})
	b.Run("grpc", func(b *testing.B) {
		compareProxies(b, grpc, all, func(c benchProxy) float64 {
			return h2load(b, "https://"+c.addr+method, 7, "-d", message, "-H", "content-type: application/grpc", "-H", "te: trailers")
		})
	})
}

func skipWithout(b *testing.B, program, debianPackage string) {
	if _, err := exec.LookPath(program); err != nil {
		b.Skip(program + " is not installed: apt-get install " + debianPackage)
	}
}

var h2loadReport = regexp.MustCompile(`(?s)Application protocol: h2\n.* (\d+) succeeded, 0 failed, 0 errored, 0 timeout.* 0 3xx, 0 4xx, 0 5xx.*\((\d+)\) data`)

// h2load sends requests for a second, over 8 connections with 8 streams each, and returns the number of responses. Each must have a
// body of at least size bytes: a failed gRPC call has status 200 too, but no message.
func h2load(b *testing.B, url string, size int, args ...string) float64 {
	b.Helper()
	out, err := exec.CommandContext(b.Context(), "h2load", append(args, "-c8", "-m8", "-D1", url)...).CombinedOutput()
	require.NoError(b, err, "%s", out)
	found := h2loadReport.FindStringSubmatch(string(out))
	require.NotNil(b, found, "%s", out)
	responses, _ := strconv.Atoi(found[1]) // both are digits
	data, _ := strconv.Atoi(found[2])
	require.Positive(b, responses, "%s", out)
	require.GreaterOrEqual(b, data, responses*size, "%s", out)
	return float64(responses)
}

// benchProxy is a running proxy that the benchmark measures.
type benchProxy struct {
	name, addr string
	pid        int
}

// compareProxies reports the first proxy's results relative to each of the others. load sends requests to one proxy for a second, and
// returns the number of responses.
func compareProxies(b *testing.B, up benchServer, all []benchProxy, load func(benchProxy) float64) {
	const rounds = 7
	ratios := make(measurements)
	for range b.N {
		for round := range rounds + 1 {
			var rate, cpu, behind []float64
			for _, c := range all {
				began, beganBehind := cpuWithChildren(b, c.pid), mustCPUTime(b, up.pid)
				r := load(c)
				rate = append(rate, r)
				cpu = append(cpu, float64((cpuWithChildren(b, c.pid)-began).Microseconds())/r)
				behind = append(behind, float64((mustCPUTime(b, up.pid)-beganBehind).Microseconds())/r)
			}
			if round == 0 {
				continue // the first round only opens connections and grows buffers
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

// cpuWithChildren is the CPU time of a process and its children.
func cpuWithChildren(b *testing.B, pid int) time.Duration {
	sum := mustCPUTime(b, pid)
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", pid)) // a system without it has no workers to count
	for child := range strings.FieldsSeq(string(children)) {
		pid, err := strconv.Atoi(child)
		require.NoError(b, err)
		sum += mustCPUTime(b, pid)
	}
	return sum
}

// startGateway runs a binary of holon with the text of a configuration.
func startGateway(b *testing.B, name, path, text string) benchProxy {
	dir := b.TempDir()
	node := startBinary(b, path, dir, "--config", writeConfig(b, dir, text))
	return benchProxy{name, strings.TrimPrefix(node.URL, "http://"), node.PID()}
}

// startNginx starts nginx in front of an address, with keep-alive connections and no logs.
func startNginx(b *testing.B, to string) benchProxy {
	dir, at := b.TempDir(), nodetest.ReserveAddr(b)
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

// benchHost is the name in the certificate of all proxies.
const benchHost = "bench.example"

// caddyProxy returns Caddy's directive for an HTTP/1.1 service, with keep-alive connections.
func caddyProxy(to string) string {
	return "reverse_proxy " + to + " {\ntransport http {\ncompression off\nkeepalive_idle_conns_per_host 512\n}\n}"
}

// findCaddy returns the Caddy on PATH. Without one it builds Caddy from a module of its own, which takes minutes.
func findCaddy(b *testing.B) (string, error) {
	if path, err := exec.LookPath("caddy"); err == nil {
		return path, nil
	}
	build := exec.CommandContext(b.Context(), "go", "tool", "-n", "caddy")
	build.Dir = filepath.Join("..", "..", "modules", "gateway", "peers")
	built, err := build.Output()
	return strings.TrimSpace(string(built)), err
}

// startCaddy runs a Caddy without logs that has one site with these directives.
func startCaddy(b *testing.B, scheme, directives string) (benchProxy, bool) {
	caddy, err := findCaddy(b)
	if err != nil {
		b.Logf("without Caddy, which could not be built: %v", err)
		return benchProxy{}, false
	}
	dir, at := b.TempDir(), nodetest.ReserveAddr(b)
	conf := fmt.Sprintf(`{
	admin off
	auto_https off
	ocsp_stapling off
	persist_config off
	default_bind 127.0.0.1
	default_sni %s
	servers {
		protocols h1 h2
	}
	log {
		output discard
	}
}
%s://%s {
%s
}
`, benchHost, scheme, strings.TrimPrefix(at, "127.0.0.1"), directives)
	file := filepath.Join(dir, "Caddyfile")
	require.NoError(b, os.WriteFile(file, []byte(conf), 0o600))
	cmd := exec.Command(caddy, "run", "--config", file, "--adapter", "caddyfile")
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
	return startProxy(b, "caddy", at, cmd), true
}

// startProxy starts a proxy and waits until it accepts connections. The cleanup sends a signal instead of killing it, because nginx
// has to stop its workers.
func startProxy(b *testing.B, name, at string, cmd *exec.Cmd) benchProxy {
	require.NoError(b, cmd.Start())
	b.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
	})
	require.Eventually(b, func() bool {
		conn, err := net.Dial("tcp", at)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}, 10*time.Second, 10*time.Millisecond)
	return benchProxy{name, at, cmd.Process.Pid}
}
