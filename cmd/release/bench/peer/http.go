package main

import (
	"crypto/ed25519"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// statusError is the HTTP status of an error that the client caused.
type statusError int

func (e statusError) Error() string { return http.StatusText(int(e)) }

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
