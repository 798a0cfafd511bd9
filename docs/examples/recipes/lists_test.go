package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestList(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		id, token := n.SignUpAs(t, "ada@example.com")
		get := func(query string) modulestest.Reply {
			return n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/notes?" + query, Token: token})
		}
		for i := range 6 {
			_, err := modulestest.Client[note.Service](n, "note", contract.Gateway).
				Add(modulestest.As(t, id), note.AddRequest{Title: fmt.Sprint(i), Draft: i == 2})
			require.NoError(t, err)
		}

		var page contract.Page[note.Note]
		for _, want := range [][]string{{"5", "4"}, {"3", "1"}, {"0"}} {
			require.NoError(t, json.Unmarshal(get("author=Ada&limit=2&cursor="+page.NextCursor).Body, &page))
			var titles []string
			for _, item := range page.Items {
				titles = append(titles, item.Title)
			}
			require.Equal(t, want, titles)
		}
		require.Empty(t, page.NextCursor)
		require.JSONEq(t, `{"items":[],"next_cursor":""}`, string(get("author=Bob").Body))

		get("limit=201").Problem(t, http.StatusUnprocessableEntity, "invalid")
		for _, key := range []string{"x", `"1"`, "1\x00", "9223372036854775808"} {
			problem := get("cursor="+contract.EncodeCursor("notes", key)).Problem(t, http.StatusUnprocessableEntity, "invalid_cursor")
			require.Len(t, problem["errors"], 1)
		}
		_, err := modulestest.Client[note.Finder](n, "note", contract.Gateway).
			List(t.Context(), note.ListRequest{PageRequest: contract.PageRequest{Limit: 201}})
		require.Contains(t, modulestest.Refused(t, err, status.Invalid, "").Fields(), "limit")
	}, modulestest.AlsoOnPostgres())
}

// TestListFields checks that the comparison of releases sees the fields of an embedded request and of a generic reply.
func TestListFields(t *testing.T) {
	t.Parallel()
	call := shape.CallsOf(note.Contract)["note.list"]
	require.Contains(t, call.Request, ".cursor")
	require.Contains(t, call.Reply, ".items[].title")
}

type addedKey struct {
	At time.Time
	ID int64
}

// TestListByTime reads rows of which many have the same time, in both directions.
func TestListByTime(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.InProcess.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			var db *sql.DB
			modulestest.Start(t, mode, []modules.Module{notefx.Module().With(fx.Populate(&db)), userfx.Module()})
			for i, micros := range []int64{2, 1, 2, 1_000_000, 1, 2} {
				_, err := db.ExecContext(t.Context(), `INSERT INTO notes (owner, author, title, body, draft, added_at)
					VALUES ('', '', $1, '', false, $2)`, fmt.Sprint(i), time.UnixMicro(micros))
				require.NoError(t, err)
			}
			readIDs := func(start addedKey, order string) (ids []int64) {
				list := contract.List[addedKey, addedKey]{Name: "added", Start: start, Key: func(k addedKey) addedKey { return k }}
				for r, more := (contract.PageRequest{Limit: 2}), true; more; more = r.Cursor != "" {
					page, err := list.Page(r, func(after addedKey, limit int) ([]addedKey, error) {
						return storage.Select(t.Context(), db, func(k *addedKey) []any { return []any{&k.At, &k.ID} },
							`SELECT added_at, id FROM notes WHERE `+order+` LIMIT $3`, after.At, after.ID, limit)
					})
					require.NoError(t, err)
					for _, item := range page.Items {
						ids = append(ids, item.ID)
					}
					r.Cursor = page.NextCursor
				}
				return ids
			}
			want := []int64{2, 5, 1, 3, 6, 4}
			require.Equal(t, want, readIDs(addedKey{}, `(added_at, id) > ($1, $2) ORDER BY added_at, id`))
			slices.Reverse(want)
			latest := addedKey{At: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}
			require.Equal(t, want, readIDs(latest, `(added_at, id) < ($1, $2) ORDER BY added_at DESC, id DESC`))
		})
	}
}
