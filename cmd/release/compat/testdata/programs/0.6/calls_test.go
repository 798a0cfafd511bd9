package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
	"shop/modules/note"
	"shop/modules/note/notefx"
	"shop/modules/stock"
)

func TestAllowAndGrant(t *testing.T) {
	n := start(t)
	ada, _ := n.SignUp(t, "ada@example.com")
	bob, _ := n.SignUp(t, "bob@example.com")

	allowed := modulestest.Client[user.Service](n, "user", "note")
	account, err := allowed.Get(modulestest.As(t, ada), user.GetRequest{ID: ada})
	require.NoError(t, err)
	require.Equal(t, "ada@example.com", account.Email)
	_, err = allowed.Get(modulestest.As(t, bob), user.GetRequest{ID: ada})
	require.Error(t, err, "Allow gives only the user's rights")

	_, err = modulestest.Client[user.Service](n, "user", "loan").Get(t.Context(), user.GetRequest{ID: ada})
	require.NoError(t, err, "Grant needs no user")

	_, err = modulestest.Client[stock.Service](n, "stock", "note").Reserve(t.Context(), stock.ReserveRequest{SKU: "pen"})
	require.Error(t, err, "note is not among the callers")
}

func TestNotesGoWithTheirOwner(t *testing.T) {
	n := start(t)
	notes := modulestest.Client[note.Service](n, "note", contract.Gateway)
	addNote := func(email string) (owner string, id note.ID) {
		owner, _ = n.SignUp(t, email)
		added, err := notes.Add(modulestest.As(t, owner), note.AddRequest{Title: email})
		require.NoError(t, err)
		return owner, note.ID{ID: added.ID}
	}
	ada, ofAda := addNote("ada@example.com")
	_, ofBob := addNote("bob@example.com")

	_, err := modulestest.Client[user.Service](n, "user", contract.Gateway).Delete(modulestest.As(t, ada), user.DeleteRequest{ID: ada})
	require.NoError(t, err)
	n.AwaitEvents(t)
	_, err = notes.Get(t.Context(), ofAda)
	modulestest.Refused(t, err, status.NotFound, "note_not_found")
	_, err = notes.Get(t.Context(), ofBob)
	require.NoError(t, err)

	_, err = modulestest.Client[note.Service](n, "note", contract.Node).Purge(t.Context(), note.PurgeRequest{Email: "bob@example.com"})
	require.NoError(t, err)
	_, err = notes.Get(t.Context(), ofBob)
	modulestest.Refused(t, err, status.NotFound, "note_not_found")
}

func TestOutageOfAModule(t *testing.T) {
	n := start(t)
	n.Withdraw("stock")
	requireStatus(t, n, http.StatusServiceUnavailable, get("/reservations/pen", ""))
	n.Serve("stock")
	requireJSON(t, n, `0`, get("/reservations/pen", ""))
}

func TestPortable(t *testing.T) {
	t.Parallel()
	modulestest.Portable(t, notefx.Module(), userfx.Module().Allow(user.Get, "note").Grant(user.Find, "note"))
}
