package scaffold

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
)

// TestComposeAcceptsTheFiles validates the shipped compose files and those of the test programs with docker-compose config. That
// command needs no container engine. The test also lints update.sh.
func TestComposeAcceptsTheFiles(t *testing.T) {
	requireTools(t, "docker-compose", "shellcheck")
	t.Parallel()
	home := t.TempDir()
	compose := commandRunner{env: []string{"HOME=" + home, "DOCKER_HOST=unix://" + home + "/no-engine"}}
	folders := []string{examplesDir + "/deploy"}
	for name := range testPrograms() {
		folders = append(folders, filepath.Join(writeTestDeployment(t, name), "deploy"))
	}
	for _, folder := range folders {
		compose.mustRun(t, "", "sh", "-c", `shellcheck "$0" >&2`, filepath.Join(folder, "update.sh"))
		readme := readText(t, folder, "README.md")
		for _, file := range []string{"compose.yaml", "compose.split.yaml"} {
			var project struct {
				Services map[string]struct {
					Image string
					Build *struct {
						Context, Dockerfile string
						Labels              map[string]string
					}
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
					require.Equal(t, map[string]string{"com.docker.compose.project": s.Image}, s.Build.Labels)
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

// TestProxyFollowsTheReplicas checks that HAProxy sends requests only to replicas that are in DNS and ready.
func TestProxyFollowsTheReplicas(t *testing.T) {
	requireTools(t, "haproxy")
	t.Parallel()
	ports := freePortsForProxy(t)
	var unready, listed atomic.Value
	unready.Store("")
	listed.Store([]string{})
	for _, ip := range []string{"127.0.0.2", "127.0.0.3"} {
		serveHTTP(t, ip+":"+ports["replica"], func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, ip, r.Header["X-Forwarded-For"], r.Header["X-Forwarded-Proto"])
		})
		serveHTTP(t, ip+":"+ports["8081"], func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/readyz" && unready.Load() == ip {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
	}
	startShippedProxy(t, ports, "", func() []string { return listed.Load().([]string) })

	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	get := func() string {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+ports["8080"], nil) // the address is valid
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
			want[ip+"[127.0.0.1] [http]"] = true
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

// freePortsForProxy returns a free port for each port of haproxy.cfg, and one for the replicas' API.
func freePortsForProxy(t *testing.T) map[string]string {
	t.Helper()
	free := freePorts(t, 5)
	return map[string]string{"8080": free[0], "8081": free[1], "8082": free[2], "8443": free[3], "replica": free[4]}
}

// startShippedProxy runs the shipped haproxy.cfg with other ports, a test DNS server and an optional variable.
func startShippedProxy(t *testing.T, ports map[string]string, variable string, replicas func() []string) {
	t.Helper()
	changes := []string{"parse-resolv-conf", "nameserver test " + startDNSServer(t, "holon.", replicas),
		"holon:8080", "holon:" + ports["replica"], "port 8081", "port " + ports["8081"]}
	for shipped, free := range ports {
		changes = append(changes, "bind :"+shipped, "bind 127.0.0.1:"+free)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, writeFile(file, strings.NewReplacer(changes...).Replace(readText(t, examplesDir, "deploy/haproxy.cfg"))))
	haproxy := slices.Concat([]string{"env", "PATH=" + os.Getenv("PATH")}, strings.Fields(variable), []string{"haproxy", "-f", file})
	commandRunner{}.mustRun(t, "", append(haproxy, "-c")...)
	startServerProcess(t, append(haproxy, "-db")...)
}

// TestTLSRecipes follows both recipes of the manual. A replica must get each client's address and scheme, whatever the client claims.
func TestTLSRecipes(t *testing.T) {
	requireTools(t, "haproxy", "openssl", "curl")
	t.Parallel()
	here, ports, front := commandRunner{dir: t.TempDir()}, freePortsForProxy(t), freePorts(t, 1)[0]
	here.mustRun(t, "", "sh", "-ec", "mkdir -p deploy/secrets; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop "+
		"-addext subjectAltName=IP:127.0.0.1 -keyout privkey.pem -out fullchain.pem 2>&1\n"+docsCodeBlock(t, "deploy.md", "fullchain.pem"))
	var own, behind struct {
		Proxy struct{ Ports, Volumes, Environment []string }
	}
	readServices := func(page, substring string, into any) {
		services := strings.NewReplacer("services:\n", "", "!override", "").Replace(docsCodeBlock(t, page, substring))
		require.NoError(t, yaml.Unmarshal([]byte(services), into))
	}
	readServices("deploy.md", "TLS_CERTIFICATE", &own)
	readServices(deployReference, ":8082", &behind)
	published := func(mappings []string) string { return ports[strings.Split(mappings[0], ":")[2]] }
	mount := strings.Split(own.Proxy.Volumes[0], ":")
	certificate := filepath.Join(here.dir, "deploy", mount[0])

	serveHTTP(t, "127.0.0.2:"+ports["8081"], func(http.ResponseWriter, *http.Request) {})
	serveHTTP(t, "127.0.0.2:"+ports["replica"], func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["X-Forwarded-For"], r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Host"], r.Host)
	})
	startShippedProxy(t, ports, strings.Replace(own.Proxy.Environment[0], mount[1], certificate, 1), func() []string { return []string{"127.0.0.2"} })
	file := filepath.Join(here.dir, "front.cfg")
	require.NoError(t, writeFile(file, strings.NewReplacer(":443", "127.0.0.1:"+front, "/etc/haproxy/tls.pem", certificate,
		":8080", ":"+published(behind.Proxy.Ports)).Replace(docsCodeBlock(t, deployReference, "option forwardfor"))))
	startServerProcess(t, "haproxy", "-db", "-f", file)

	for _, port := range []string{published(own.Proxy.Ports), front} {
		for _, client := range []string{"127.0.0.7", "127.0.0.8"} {
			var got string
			require.Eventually(t, func() bool {
				got, _ = here.run(t, "", "curl", "-sf", "--cacert", "fullchain.pem", "--interface", client, "https://127.0.0.1:"+port,
					"-H", "X-Forwarded-For: 192.0.2.1, 192.0.2.2", "-H", "X-Forwarded-Proto: http", "-H", "X-Forwarded-Host: forged")
				return got != ""
			}, time.Minute, 100*time.Millisecond)
			require.Equal(t, "["+client+"] [https] []127.0.0.1:"+port, got)
		}
	}
	require.Contains(t, here.mustRun(t, "", "curl", "-s", "http://127.0.0.1:"+published(behind.Proxy.Ports)), "must set X-Forwarded-For")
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
