package systemtest

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// benchServerVariable makes the test binary run as the benchmarks' baseline: the least work that a Go server does for a response.
const benchServerVariable = "HOLON_BENCH_PEER"

// grpcServerArg, as the argument of the benchmark server, makes it serve grpc-go's health service.
const grpcServerArg = "grpc"

// benchAccount has the shape of an account.
type benchAccount struct {
	ID, Name, Email      string
	CreatedAt, UpdatedAt time.Time
	OrderCount           int64
	OrderTotals          map[string]int64
}

// runBenchServer serves with only net/http and encoding/json, or as its argument says. It prints its address, and stops when its
// standard input ends.
func runBenchServer() error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{kind}/{id}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(benchAccount{ID: r.PathValue("id"), Name: "Ada Lovelace", Email: "ada@example.com",
			CreatedAt: time.Now(), UpdatedAt: time.Now(), OrderTotals: map[string]int64{}})
	})
	mux.HandleFunc("POST /{kind}/{id}", func(w http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); err != nil || n == 0 {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(ln.Addr())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = ln.Close()
	}()
	switch {
	case len(os.Args) == 1:
		_ = (&http.Server{Handler: mux, ReadHeaderTimeout: time.Second}).Serve(ln)
	case os.Args[1] == grpcServerArg:
		server := grpc.NewServer()
		grpc_health_v1.RegisterHealthServer(server, health.NewServer())
		_ = server.Serve(ln)
	default:
		_ = (&http.Server{Handler: bareProxy(os.Args[1]), ReadHeaderTimeout: time.Second}).Serve(ln)
	}
	return nil
}

// bareProxy only forwards requests: it has no timeouts, checks or logs, and does not notice a client that disconnects. It is a lower
// bound for the work of a gateway on net/http.
func bareProxy(to string) http.HandlerFunc {
	type kept struct {
		conn net.Conn
		in   *bufio.Reader
		out  *bufio.Writer
	}
	idle := make(chan kept, 512)
	pass := func(k kept, w http.ResponseWriter, r *http.Request) error {
		if err := errors.Join(r.Write(k.out), k.out.Flush()); err != nil {
			return err
		}
		resp, err := http.ReadResponse(k.in, r)
		if err != nil {
			return err
		}
		maps.Copy(w.Header(), resp.Header)
		w.WriteHeader(resp.StatusCode)
		_, err = io.Copy(w, resp.Body)
		return err
	}
	return func(w http.ResponseWriter, r *http.Request) {
		var k kept
		select {
		case k = <-idle:
		default:
			c, err := net.Dial("tcp", to)
			if err != nil {
				panic(http.ErrAbortHandler)
			}
			k = kept{c, bufio.NewReader(c), bufio.NewWriter(c)}
		}
		if err := pass(k, w, r); err != nil {
			_ = k.conn.Close()
			panic(http.ErrAbortHandler)
		}
		idle <- k
	}
}

// benchServer is a process of runBenchServer.
type benchServer struct {
	addr string
	pid  int
}

// startBenchServer starts the service or, given the address of one, a bare proxy in front of it.
func startBenchServer(t testing.TB, to ...string) benchServer {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], to...)
	cmd.Env = append(os.Environ(), benchServerVariable+"=1")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Wait()
	})
	line := make([]byte, 64)
	n, err := out.Read(line)
	require.NoError(t, err)
	return benchServer{strings.TrimSpace(string(line[:n])), cmd.Process.Pid}
}
