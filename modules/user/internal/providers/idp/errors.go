package idp

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"golang.org/x/oauth2"
)

// maxErrorBytes limits an error's text, which may quote a whole page of the provider.
const maxErrorBytes = 600

// ErrCodeRefused means that a code has expired, was used before, or belongs to another sign-in. The user must begin again.
var ErrCodeRefused = errors.New("the code was not accepted")

// Refusal means that the provider works, but this user may not sign in. Reason is for the user.
type Refusal struct{ Reason string }

func (r *Refusal) Error() string { return r.Reason }

// exchangeError explains an error of the token endpoint. The second code of each case is GitHub's.
func exchangeError(err error) error {
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		switch refused.ErrorCode {
		case "invalid_grant", "bad_verification_code":
			return fmt.Errorf("%w: %w", ErrCodeRefused, err)
		case "invalid_client", "incorrect_client_credentials":
			return fmt.Errorf("check client_id and the client secret, which may have expired: %w", err)
		case "unverified_user_email":
			return &Refusal{"the user's address is not verified there"}
		}
	}
	return fmt.Errorf("exchange the code: %w", err)
}

// loggableError gives an error another text.
type loggableError struct {
	cause error
	text  string
}

func (e loggableError) Error() string { return e.text }

func (e loggableError) Unwrap() error { return e.cause }

// forLog shortens an error's text and removes secrets from it, because a provider may quote the request that it refuses.
func forLog(err error, secrets ...string) error {
	text := err.Error()
	for _, secret := range secrets {
		text = strings.NewReplacer(secret, "***", url.QueryEscape(secret), "***").Replace(text)
	}
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes] + "…"
	}
	return loggableError{cause: err, text: strings.ToValidUTF8(text, "")}
}
