// Command recipes is the program whose code the manual quotes. Run it with: go run ./docs/examples/recipes run
package main

import (
	"context"
	"os"

	"holon/cmd"
	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/docs/examples/recipes/internal/payment"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
)

func main() {
	os.Exit(cmd.Program{
		Name: "notes", Modules: allModules(), Commands: []cmd.Command{purgeCommand},
		Brokers: []broker.Kind{webhook.Kind()},
	}.Main())
}

func allModules() []modules.Module {
	return []modules.Module{
		gatewayfx.Module(),
		userfx.With(userfx.Options{Roles: []string{"editor"}, NoRoutes: true}).
			Allow(user.Get, "note").Grant(user.Find, "note"),
		notefx.Module(),
		payment.Module(),
	}
}

// purgeCommand adds "note purge EMAIL" to the program's command line. The command calls the running program.
var purgeCommand = cmd.Command{
	Name: "note purge", Args: "EMAIL", Help: "delete all notes of an account",
	Run: func(ctx context.Context, in *cmd.Invocation) error {
		notes, err := cmd.Client[note.Service](in)
		if err == nil {
			_, err = notes.Purge(ctx, note.PurgeRequest{Email: in.Args[0]})
		}
		return err
	},
}
