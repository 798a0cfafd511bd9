package modulestest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/web"
)

// TestFailedUploadIsNoInternalError checks the status that WriteProblem gives to the error of a handler that copies a body. Only a 500
// is logged as an error.
func TestFailedUploadIsNoInternalError(t *testing.T) {
	t.Parallel()
	type upload struct {
		begun  chan struct{}
		status chan int
	}
	program := func(u upload) []modules.Module {
		return []modules.Module{gatewayfx.Module(), modules.New(contract.Contract{Module: "files", Major: 1}, modules.Handler(modules.HTTP{
			Prefix: "/files/", Access: web.Public, Handler: func() http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					close(u.begun)
					if r.URL.Path == "/files/limited" {
						r.Body = http.MaxBytesReader(w, r.Body, 10)
					}
					_, err := io.Copy(io.Discard, r.Body)
					if r.URL.Path == "/files/damaged" {
						err = errors.New("the disk is damaged")
					}
					response := httptest.NewRecorder() // the client may be gone
					web.WriteProblem(response, r, fmt.Errorf("store the file: %w", err))
					u.status <- response.Code
				})
			},
		}))}
	}
	for name, want := range map[string]int{
		"abandoned": http.StatusBadRequest, "limited": http.StatusRequestEntityTooLarge, "damaged": http.StatusInternalServerError,
	} {
		for modeName, mode := range map[string]modulestest.Mode{"in process": modulestest.InProcess, "split": modulestest.Wire} {
			t.Run(name+"/"+modeName, func(t *testing.T) {
				t.Parallel()
				u := upload{begun: make(chan struct{}), status: make(chan int, 1)}
				server := httptest.NewServer(modulestest.Start(t, mode, program(u)).API)
				defer server.Close()
				client, err := net.Dial("tcp", server.Listener.Addr().String())
				require.NoError(t, err)
				defer client.Close()

				const sent = 2 << 20 // more than a node reads before it calls the handler
				head := fmt.Sprintf("POST /files/%s HTTP/1.1\r\nHost: site\r\nContent-Length: %d\r\n\r\n", name, 2*sent)
				_, _ = client.Write(append([]byte(head), bytes.Repeat([]byte("x"), sent)...)) // an early response may end the connection
				<-u.begun
				if name != "limited" {
					require.NoError(t, client.Close())
				}
				require.Equal(t, want, <-u.status)
			})
		}
	}
}
