package booking_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/contract"
)

// docs/testing.md quotes these tests.

func TestBook(t *testing.T) {
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		book := modulestest.Request{Method: "POST", Path: "/seats/A1"}
		n.Do(t, book).Problem(t, http.StatusUnauthorized, "unauthenticated")
		_, book.Token = n.SignUp(t, "ada@example.com")
		body := n.Do(t, book).OK(t, http.StatusCreated, "seat", "charges")
		require.Equal(t, "A1", body["seat"])
		n.Do(t, book).Problem(t, http.StatusConflict, "seat_taken")
	})
}

func TestDeletedUserLosesSeat(t *testing.T) {
	n := modulestest.Start(t, modulestest.Strict, allModules())
	id, token := n.SignUp(t, "ada@example.com")
	require.Equal(t, http.StatusCreated, n.Do(t, modulestest.Request{Method: "POST", Path: "/seats/A1", Token: token}).Status)
	users := modulestest.Client[user.Service](n, "user", contract.Gateway)
	_, err := users.Delete(modulestest.As(t, id), user.DeleteRequest{ID: id})
	require.NoError(t, err)
	n.AwaitEvents(t)
	n.Do(t, modulestest.Request{Method: "GET", Path: "/seats/A1"}).Problem(t, http.StatusNotFound, "not_booked")
}

func TestConfirmation(t *testing.T) {
	n := modulestest.Start(t, modulestest.Strict, allModules())
	_, token := n.SignUp(t, "ada@example.com")
	n.Do(t, modulestest.Request{Method: "POST", Path: "/seats/A1", Token: token})
	mails := n.AwaitMails(t, 1)
	require.Equal(t, "You have booked A1", mails[0].Subject)
	require.Contains(t, mails[0].To[0], "ada@example.com")
}

func TestReminder(t *testing.T) {
	n := modulestest.Start(t, modulestest.Strict, allModules())
	_, token := n.SignUp(t, "ada@example.com")
	n.Do(t, modulestest.Request{Method: "POST", Path: "/seats/A1", Token: token})
	n.Advance(t, 23*time.Hour)
	require.Len(t, n.Mails(t), 1)
	n.Advance(t, 2*time.Hour)
	require.Equal(t, "Remember A1", n.Mails(t)[1].Subject)
}

func TestChargesOnce(t *testing.T) {
	modulestest.EachCrash(t, modulestest.Strict, allModules(), func(t *testing.T, n *modulestest.Node) {
		_, token := n.SignUp(t, "ada@example.com")
		n.Do(t, modulestest.Request{Method: "POST", Path: "/seats/A1", Token: token})
		n.Advance(t, 25*time.Hour)
		seat := n.Do(t, modulestest.Request{Method: "GET", Path: "/seats/A1"})
		require.JSONEq(t, `{"seat": "A1", "charges": 1}`, string(seat.Body))
	})
}

func TestCallBudget(t *testing.T) {
	n := modulestest.Start(t, modulestest.Strict, allModules())
	_, token := n.SignUp(t, "ada@example.com")
	reply := n.DoWithin(t, modulestest.Budget{Calls: 2}, modulestest.Request{Method: "POST", Path: "/seats/A1", Token: token})
	require.Equal(t, http.StatusCreated, reply.Status)
}
