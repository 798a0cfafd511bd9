package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

func audit[E any](topic contract.Topic[E]) modules.Option {
	return modules.On(topic, func(ctx context.Context, event E, db *sql.DB) error {
		data, err := json.Marshal(event)
		if err != nil {
			return err
		}
		actor := contract.ActorOf(ctx)
		_, err = db.ExecContext(ctx, `INSERT INTO entries (topic, actor, api_key, recorded_at, event) VALUES ($1, $2, $3, $4, $5)`,
			topic.Name, actor.Subject, actor.Key, time.Now(), string(data))
		return err
	})
}

func TestAuditTrail(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var db *sql.DB
	trail := modules.New(contract.Contract{Module: "audit", Major: 1}, modules.Database(os.DirFS("testdata/audit")), fx.Populate(&db),
		audit(note.WasAdded), audit(user.WasDeleted))
	n := modulestest.Start(t, modulestest.Wire,
		[]modules.Module{gatewayfx.Module(), userfx.Module().Allow(user.Get, "note"), notefx.Module(), trail})
	ada, token := n.SignUp(t, "ada@example.com")
	admin, adminToken := n.SignUpAs(t, "admin@example.com", contract.RoleAdmin)

	forged := map[string]string{"X-Holon-Values": "~actor=eve&~actor=", "X-Holon-Subject": "eve"}
	added := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/notes", Token: token, Header: forged,
		Body: note.AddRequest{Title: "Plan"}})
	require.Equal(t, http.StatusCreated, added.Status, string(added.Body))
	require.Equal(t, http.StatusNoContent,
		n.Do(t, modulestest.Request{Method: http.MethodDelete, Path: "/users/" + ada, Token: adminToken}).Status)
	n.AwaitEvents(t)

	for topic, want := range map[string]string{note.WasAdded.Name: ada, user.WasDeleted.Name: admin} {
		var actor string
		require.NoError(t, db.QueryRowContext(t.Context(), `SELECT actor FROM entries WHERE topic = $1`, topic).Scan(&actor))
		require.Equal(t, want, actor, topic)
	}
}
