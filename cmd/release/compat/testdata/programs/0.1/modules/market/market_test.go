package market_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/market"
	"holon/modules/review"
	"holon/modules/user"
	"holon/transport/status"
)

// people is a user.Service of which this application needs one method. It is written out, as many have it: a method more in
// the contract's interface, and it is none.
type people map[string]bool

var errNot = status.New(status.Unavailable, "", "the market does not ask for this")

func (p people) Exists(_ context.Context, r user.ExistsRequest) (user.ExistsReply, error) {
	return user.ExistsReply{Exists: p[r.ID]}, nil
}

func (people) Register(context.Context, user.RegisterRequest) (user.User, error) {
	return user.User{}, errNot
}
func (people) Login(context.Context, user.LoginRequest) (user.Session, error) {
	return user.Session{}, errNot
}
func (people) Keys(context.Context, user.KeysRequest) (user.KeySet, error) {
	return user.KeySet{}, errNot
}
func (people) Get(context.Context, user.GetRequest) (user.User, error) { return user.User{}, errNot }
func (people) Update(context.Context, user.UpdateRequest) (user.User, error) {
	return user.User{}, errNot
}
func (people) Delete(context.Context, user.DeleteRequest) (user.DeleteReply, error) {
	return user.DeleteReply{}, errNot
}
func (people) List(context.Context, user.ListRequest) (user.Page, error) { return user.Page{}, errNot }
func (people) Promote(context.Context, user.PromoteRequest) (user.User, error) {
	return user.User{}, errNot
}
func (people) RotateKeys(context.Context, user.RotateKeysRequest) (user.KeySet, error) {
	return user.KeySet{}, errNot
}
func (people) CreateAPIKey(context.Context, user.CreateAPIKeyRequest) (user.CreateAPIKeyReply, error) {
	return user.CreateAPIKeyReply{}, errNot
}
func (people) ListAPIKeys(context.Context, user.ListAPIKeysRequest) (user.APIKeyPage, error) {
	return user.APIKeyPage{}, errNot
}
func (people) RevokeAPIKey(context.Context, user.RevokeAPIKeyRequest) (user.APIKey, error) {
	return user.APIKey{}, errNot
}
func (people) CheckAPIKey(context.Context, user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
	return user.CheckAPIKeyReply{}, errNot
}

var _ user.Service = people{}

type nobody struct{ review.Service }

func TestKnown(t *testing.T) {
	t.Parallel()
	h, err := market.New(people{"ada": true}, nobody{}, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	for id, want := range map[string]string{"ada": `{"exists":true}`, "eve": `{"exists":false}`} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/market/known/"+id, nil))
		require.JSONEq(t, want, w.Body.String())
	}
}
