package scaffold

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
)

// TestComposeAcceptsTheFiles validates the shipped compose files and those of the test programs with docker-compose config. That
// command needs no container engine.
func TestComposeAcceptsTheFiles(t *testing.T) {
	requireTools(t, "docker-compose")
	t.Parallel()
	home := t.TempDir()
	compose := commandRunner{env: []string{"HOME=" + home, "DOCKER_HOST=unix://" + home + "/no-engine"}}
	folders := []string{examplesDir + "/deploy"}
	for name := range testPrograms() {
		folders = append(folders, filepath.Join(writeTestDeployment(t, name), "deploy"))
	}
	for _, folder := range folders {
		readme := readText(t, folder, "README.md")
		for _, file := range []string{"compose.yaml", "compose.split.yaml"} {
			var project struct {
				Services map[string]struct {
					Build   *struct{ Context, Dockerfile string }
					Volumes []struct{ Type, Source string }
				}
				Secrets map[string]struct{ File string }
			}
			out := compose.mustRun(t, "", "docker-compose", "-f", filepath.Join(folder, file), "config", "--format", "json")
			require.NoError(t, json.Unmarshal([]byte(out), &project))
			builds := 0
			for _, s := range project.Services {
				if s.Build != nil {
					builds++
					require.FileExists(t, filepath.Join(s.Build.Context, "go.mod"))
					require.FileExists(t, filepath.Join(s.Build.Context, s.Build.Dockerfile))
				}
				for _, v := range s.Volumes {
					if v.Type == "bind" {
						require.FileExists(t, v.Source)
					}
				}
			}
			require.Equal(t, 1, builds)
			require.NotEmpty(t, project.Secrets)
			for _, s := range project.Secrets {
				require.Regexp(t, `> \S*deploy/secrets/`+filepath.Base(s.File)+`\s`, readme, "no command makes it")
			}
		}
	}
	broken := strings.Replace(readText(t, examplesDir, "deploy/compose.yaml"), "stop_grace_period", "stop_grace", 1)
	_, err := compose.run(t, broken, "docker-compose", "-f", "-", "config", "-q")
	require.ErrorContains(t, err, "stop_grace")
}

// TestProxyFollowsTheReplicas checks that HAProxy sends requests only to replicas that are in DNS and ready. It uses the shipped
// haproxy.cfg with other ports and a test DNS server.
func TestProxyFollowsTheReplicas(t *testing.T) {
	requireTools(t, "haproxy")
	t.Parallel()
	ports := freePorts(t, 3)
	var unready, listed atomic.Value
	unready.Store("")
	listed.Store([]string{})
	for _, ip := range []string{"127.0.0.2", "127.0.0.3"} {
		serveHTTP(t, ip+":"+ports[1], func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, ip, r.Header["X-Forwarded-For"], r.Header["X-Forwarded-Proto"])
		})
		serveHTTP(t, ip+":"+ports[2], func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/readyz" && unready.Load() == ip {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, writeFile(file, strings.NewReplacer(
		"parse-resolv-conf", "nameserver test "+startDNSServer(t, "holon.", func() []string { return listed.Load().([]string) }),
		"bind :8080", "bind 127.0.0.1:"+ports[0], "holon:8080", "holon:"+ports[1], "port 8081", "port "+ports[2],
	).Replace(readText(t, examplesDir, "deploy/haproxy.cfg"))))
	commandRunner{}.mustRun(t, "", "haproxy", "-c", "-f", file)
	startServerProcess(t, "haproxy", "-db", "-f", file)

	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	get := func() string {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+ports[0], nil) // the address is valid
		r.Header = http.Header{"X-Forwarded-For": {"192.0.2.1"}, "X-Forwarded-Proto": {"https"}}
		response, err := client.Do(r)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body) // a truncated body fails the comparison
		return string(body)
	}
	// awaitReplicas waits until exactly these replicas respond, and each receives the client's real address instead of the forged
	// header.
	awaitReplicas := func(replicas ...string) {
		t.Helper()
		want := map[string]bool{}
		for _, ip := range replicas {
			want[ip+"[127.0.0.1] []"] = true
		}
		require.Eventually(t, func() bool {
			got := map[string]bool{}
			for range 6 {
				got[get()] = true
			}
			return maps.Equal(want, got)
		}, time.Minute, 100*time.Millisecond, "%v", replicas)
	}
	listed.Store([]string{"127.0.0.2"})
	awaitReplicas("127.0.0.2")
	listed.Store([]string{"127.0.0.2", "127.0.0.3"})
	awaitReplicas("127.0.0.2", "127.0.0.3")
	unready.Store("127.0.0.2")
	awaitReplicas("127.0.0.3")
}

// serveHTTP serves HTTP until the test ends.
func serveHTTP(t *testing.T, addr string, handler http.HandlerFunc) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	server := &http.Server{Handler: handler}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() { server.Close(); running.Wait() })
}

// startDNSServer runs a DNS server that resolves name to the given IPv4 addresses, until the test ends. It returns the server's
// address.
func startDNSServer(t *testing.T, name string, addresses func() []string) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() { conn.Close(); running.Wait() })
	running.Go(func() {
		for packet := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(packet[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.Additionals = true, nil
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA && q.Name.String() == name {
				for _, ip := range addresses() {
					m.Answers = append(m.Answers, dnsmessage.Resource{
						Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 600}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(ip).As4()},
					})
				}
			}
			if out, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(out, from) // HAProxy repeats a lost query
			}
		}
	})
	return conn.LocalAddr().String()
}
