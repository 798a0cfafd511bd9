package cmd_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/web"
)

func ExampleCommands() {
	hello := modules.New(contract.Contract{Module: "hello", Major: 1}, cmd.Commands(cmd.Command{
		Name: "hello greet", Args: "NAME", Help: "greet a person",
		Run: func(_ context.Context, in *cmd.Invocation) error {
			_, err := fmt.Fprintln(in.Stdout, "Hello", in.Args[0])
			return err
		},
	}))
	os.Args = []string{"shop", "hello", "greet", "Ada"}
	fmt.Println("exit code", cmd.Main(hello))
	// Output:
	// Hello Ada
	// exit code 0
}

func ExampleProgram_Start() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	app := modules.New(contract.Contract{Module: "app", Major: 1}, modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public,
		Handler: func() http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "Hello") }
		},
	}))
	node, err := cmd.Program{Modules: []modules.Module{gatewayfx.Module(), app}}.Start(context.Background(), cmd.StartOptions{
		Log:      slog.New(slog.DiscardHandler),
		Settings: map[string]string{"data.dir": dir, "admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0"},
	})
	if err != nil {
		panic(err)
	}

	response := httptest.NewRecorder()
	node.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/page", nil))
	fmt.Println(response.Code, response.Body, node.Stop())
	// Output: 200 Hello <nil>
}
