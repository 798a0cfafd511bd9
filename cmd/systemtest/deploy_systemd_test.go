//go:build linux

package systemtest

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestOwnProgramUnderSystemd follows docs/deploy.md with the program of "holon new program". A folder stands in for the machine's root,
// and the test for systemd: it holds the socket, and starts the command of the installed unit with the unit's variables.
func TestOwnProgramUnderSystemd(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	requireTools(t, "make", "systemd-analyze")
	home := t.TempDir()
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	out, code := execInDir(t, home, nil, binary, "new", "program", "shop", "--from", repository)
	require.Zero(t, code, out)
	s := &installedService{t: t, source: filepath.Join(home, "shop"), root: t.TempDir(), socket: openSocket(t)}

	out, code = execInDir(t, s.source, nil, "make", "install", "DESTDIR="+s.root)
	require.NotZero(t, code)
	require.Contains(t, out, "go run . new deploy")

	s.follow("systemd")
	api := &apiClient{t: t, url: s.socket.URL}
	api.expect(201, "POST", "/notes", `{"name":"first"}`)
	api.expect(201, "POST", "/users", `{"email":"ada@example.com","name":"Ada","password":"correct horse battery"}`)
	require.Regexp(t, `(?s)ada@example.com .*admin.*is backed up to`, s.follow("Run a command"))
	require.FileExists(t, filepath.Join(s.root, "var/lib/shop-backups/first/note.db"))

	require.Contains(t, s.follow("Update the service"), "safe to deploy")
	api.expect(200, "GET", "/notes/1", "")
	s.node.Stop()
}

// installedService is the program shop, installed below root.
type installedService struct {
	t            *testing.T
	source, root string
	socket       *activationSocket
	// node is nil until the service starts.
	node *nodetest.Node
}

// belowRoot moves the service's paths in a text to the test's folder.
func (s *installedService) belowRoot(text string) string {
	state := s.root + "/var/lib/shop"
	return strings.NewReplacer("/etc/shop", s.root+"/etc/shop", "/var/lib/shop", state, "%S/shop", state).Replace(text)
}

// follow runs the commands of a section of docs/deploy.md, and returns their output.
func (s *installedService) follow(heading string) (printed string) {
	s.t.Helper()
	env := []string{"DESTDIR=" + s.root, "PATH=" + s.root + "/usr/local/bin:" + os.Getenv("PATH")}
	for _, line := range documentedCommands(s.t, "deploy.md", heading)[0] {
		switch line {
		case "sudo systemctl enable --now shop":
			s.enable()
		case "sudo systemctl restart shop":
			s.restart()
		default:
			out, code := execInDir(s.t, s.source, env, "sh", "-c", s.belowRoot(strings.TrimPrefix(line, "sudo ")))
			require.Equal(s.t, exit.OK, code, "%s: %s", line, out)
			printed += out
		}
	}
	return printed
}

func (s *installedService) enable() {
	s.t.Helper()
	out, code := execInDir(s.t, s.root, nil, "systemd-analyze", "verify", "--root", s.root, "--recursive-errors=no", "shop.service", "shop.socket")
	require.Zero(s.t, code, out)
	require.Empty(s.t, out, "a warning leaves the exit code 0")

	config := filepath.Join(s.root, "etc/shop/holon.yaml")
	text, err := os.ReadFile(config)
	require.NoError(s.t, err)
	require.NoError(s.t, os.WriteFile(config, []byte(s.belowRoot(string(text))), 0o600))
	for name := range strings.FieldsSeq(s.unitValues("StateDirectory")[0]) {
		require.NoError(s.t, os.MkdirAll(filepath.Join(s.root, "var/lib", name), 0o700))
	}
	s.start()
}

// restart requires that a request which arrives between the two processes is answered.
func (s *installedService) restart() {
	s.t.Helper()
	s.node.Stop()
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.socket.URL, "http://"))
	require.NoError(s.t, err)
	_, err = io.WriteString(conn, "GET /health HTTP/1.0\r\n\r\n")
	require.NoError(s.t, err)
	s.start()
	require.NoError(s.t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	response, err := io.ReadAll(conn)
	require.NoError(s.t, err)
	require.NoError(s.t, conn.Close())
	require.Contains(s.t, string(response), " 200 OK\r\n")
}

func (s *installedService) start() {
	s.t.Helper()
	words := strings.Fields(s.unitValues("ExecStart")[0])
	c := exec.CommandContext(s.t.Context(), filepath.Join(s.root, "usr/local/bin", words[0]), words[1:]...)
	c.Dir = s.root
	c.Env = append(s.unitValues("Environment"), "HOLON_ADMIN_ADDR=127.0.0.1:0", "HOLON_NODE_ADDR=127.0.0.1:0", "HOLON_GOSSIP_ADDR=127.0.0.1:0")
	s.socket.passAs("http")(c)
	manager := startServiceManager(s.t)
	manager.attach(c)
	s.node = nodetest.StartProcess(s.t, c)
	require.Equal(s.t, "READY=1", manager.nextMessage(s.t))
	s.node.AwaitOutput("node ready", s.belowRoot("/etc/shop/holon.yaml"))
}

// unitValues returns the values of a key in the installed service unit.
func (s *installedService) unitValues(key string) (values []string) {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.root, "usr/local/lib/systemd/system/shop.service"))
	require.NoError(s.t, err)
	for _, found := range regexp.MustCompile(`(?m)^`+key+`=(.*)$`).FindAllStringSubmatch(string(text), -1) {
		values = append(values, s.belowRoot(found[1]))
	}
	require.NotEmpty(s.t, values, key)
	return values
}
