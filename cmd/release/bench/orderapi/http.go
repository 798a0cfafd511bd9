package orderapi

import (
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// statusError is the HTTP status of an error that the client caused.
type statusError int

func (e statusError) Error() string { return http.StatusText(int(e)) }

// A Store returns these errors for a request that it refuses.
const (
	ErrInvalid     = statusError(http.StatusUnprocessableEntity)
	ErrUnknownUser = statusError(http.StatusUnauthorized)
)

// Store keeps the users and their orders.
type Store interface {
	// PlaceOrder stores an order, and returns the response. A repeated request gets the first response.
	PlaceOrder(context.Context, *OrderRequest) (response []byte, err error)
	User(ctx context.Context, id string) (User, error)
}

// NewHandler returns the API's routes. key is the Ed25519 public key of the tokens, in hex.
func NewHandler(store Store, key string, log *slog.Logger) (http.Handler, error) {
	publicKey, err := hex.DecodeString(key)
	if err != nil || len(publicKey) != ed25519.PublicKeySize {
		return nil, fmt.Errorf("the key of the tokens must be %d bytes in hex", ed25519.PublicKeySize)
	}
	s, mux := &server{store: store, tokens: tokenVerifier{key: publicKey}, log: log}, http.NewServeMux()
	mux.Handle("POST /orders", s.authenticated(http.StatusCreated, s.placeOrder))
	mux.Handle("GET /users/{id}", s.authenticated(http.StatusOK, s.getUser))
	return mux, nil
}

type server struct {
	store  Store
	tokens tokenVerifier
	log    *slog.Logger
}

func (s *server) placeOrder(r *http.Request, userID string) ([]byte, error) {
	o, err := readOrder(r, userID)
	if err != nil {
		return nil, err
	}
	return s.store.PlaceOrder(r.Context(), o)
}

func (s *server) getUser(r *http.Request, userID string) ([]byte, error) {
	if r.PathValue("id") != userID {
		return nil, statusError(http.StatusForbidden)
	}
	u, err := s.store.User(r.Context(), userID)
	if err != nil {
		return nil, err
	}
	return json.Marshal(u)
}

// authenticated returns a handler that verifies the bearer token, calls handle, and responds with the JSON that handle returns.
func (s *server) authenticated(successStatus int, handle func(r *http.Request, userID string) ([]byte, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		userID, err := s.tokens.subject(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		var body []byte
		if err == nil {
			body, err = handle(r, userID)
		}
		if err != nil {
			code, ok := errors.AsType[statusError](err)
			if !ok {
				code = http.StatusInternalServerError
				s.log.Error("request failed", "err", err)
			}
			http.Error(w, code.Error(), int(code))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(successStatus)
		_, _ = w.Write(body) // the client may be gone
	}
}

// tokenVerifier verifies bearer tokens. Like holon's gateway, it caches the result, and so checks each signature only once.
type tokenVerifier struct {
	key           ed25519.PublicKey
	claimsByToken sync.Map // *jwt.RegisteredClaims by token
}

// subject returns the user ID in a valid token.
func (t *tokenVerifier) subject(token string) (string, error) {
	if found, ok := t.claimsByToken.Load(token); ok {
		if claims := found.(*jwt.RegisteredClaims); time.Now().Before(claims.ExpiresAt.Time) {
			return claims.Subject, nil
		}
		t.claimsByToken.Delete(token)
	}
	claims := new(jwt.RegisteredClaims)
	_, err := jwt.ParseWithClaims(token, claims, func(*jwt.Token) (any, error) { return t.key, nil },
		jwt.WithValidMethods([]string{jwt.SigningMethodEdDSA.Alg()}), jwt.WithExpirationRequired())
	if err != nil {
		return "", statusError(http.StatusUnauthorized)
	}
	t.claimsByToken.Store(token, claims)
	return claims.Subject, nil
}
