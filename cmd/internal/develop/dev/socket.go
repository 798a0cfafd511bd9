package dev

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// apiSocket is the listening socket of the public API. The command holon dev keeps it open across restarts, so connections queue up
// while no node accepts them. The zero value is a closed socket, as for a program without a gateway.
type apiSocket struct {
	// setting is the configured value of http.addr, which may have port 0. addr is the address that was actually opened.
	setting, addr string
	file          *os.File
	// fallbackServer responds with 503 while no node runs. It is nil otherwise.
	fallbackServer *httpapi.Server
}

// open listens on a new address, and closes the previous socket. The argument setting is the configured value of http.addr. If it is
// empty, open only closes the socket. After an error, the previous socket stays open.
func (s *apiSocket) open(setting string, listen func(addr string) (net.Listener, error)) error {
	if setting == s.setting || setting == s.addr {
		return nil
	}
	next := apiSocket{setting: setting}
	if setting != "" {
		ln, err := listen(setting)
		if err != nil {
			return err
		}
		defer func() { _ = ln.Close() }() // File returns a duplicate, which stays open
		if next.file, err = ln.(*net.TCPListener).File(); err != nil {
			return fmt.Errorf("duplicate the socket of the API port: %w", err)
		}
		next.addr = ln.Addr().String()
	}
	s.close()
	*s = next
	return nil
}

// startServing503 responds to all requests with 503, until stopServing503 is called. The response has no details of the failure, because
// other machines may reach the port.
func (s *apiSocket) startServing503(reason string) error {
	if s.stopServing503(); s.file == nil {
		return nil
	}
	ln, err := net.FileListener(s.file)
	if err != nil {
		return fmt.Errorf("duplicate the socket of the API port: %w", err)
	}
	problem := status.New(status.Unavailable, "program_not_running", "%s", reason).
		With(status.DetailHint, "the reason is in the developer's terminal; the program starts again at the next change of its source")
	s.fallbackServer = httpapi.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { web.WriteProblem(w, r, problem) }),
		httpapi.DefaultLimits(), slog.New(slog.DiscardHandler))
	s.fallbackServer.StartDrain()
	s.fallbackServer.Start(ln, func(error) {})
	return nil
}

// stopServing503 ends the 503 responses, so that new connections wait for the next node.
func (s *apiSocket) stopServing503() {
	if s.fallbackServer == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = s.fallbackServer.Shutdown(ctx) // a client that is cut off loses only a 503
	s.fallbackServer = nil
}

func (s *apiSocket) close() {
	if s.stopServing503(); s.file != nil {
		_ = s.file.Close() // nothing was written
	}
	*s = apiSocket{}
}
